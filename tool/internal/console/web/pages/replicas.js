// A replica group: roles, lag, elections and handovers.
import {call} from '../api.js';
import {button, card, h, heading, live} from '../dom.js';
import {changeDialog} from '../form.js';
import {bytes, count, time} from '../format.js';
import {t} from '../i18n.js';
import {table} from '../table.js';
import {replicaColumns, withLost} from './cluster.js';

export function replicasPage({name}) {
  const handOver = b => changeDialog({title: t('Make {0} the master?', b.address), path: 'broker/promote', preview: true,
    verb: t('Preview'), args: () => ({name, replica: b.address})});
  const seen = new Map();
  return [heading(name), live(() => call('broker/get', {name}), ({replicas, elections, canHandOver}) => [
    card(t('Replicas'), table([...replicaColumns,
      [t('Behind the master'), b => b.role === 'slave' && replicas[0].role === 'master' && bytes(b.behindBytes), 'number'],
      ['', b => canHandOver && b.role === 'slave' && button(t('Hand over'), () => handOver(b)), 'number'],
    ], [...replicas, ...withLost(replicas, seen).filter(b => !replicas.includes(b))])),
    card(t('Recent elections'), table([
      [t('Epoch'), e => e.epoch], [t('Time'), e => time(e.time) || '–'], [t('Master'), e => h('code', e.master ?? '–')],
      [t('Log offset'), e => 'startOffset' in e && count(e.startOffset), 'number'],
    ], elections, t('No election is known. Elections and handovers need controllers.'))),
  ], 3)];
}
