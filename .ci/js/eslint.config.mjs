import js from '@eslint/js';
import globals from 'globals';

export default [
  js.configs.recommended,
  {languageOptions: {globals: globals.browser}},
  {ignores: ['tool/internal/console/web/**'], languageOptions: {globals: globals.node}},
];
