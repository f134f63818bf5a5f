# Sourced by check-api and record. Unpacks the release into $work/release, which is removed on exit.
release=843649d
GO=${GO:-go}
root=$(cd "$(dirname "$0")/../.." && pwd)
if ! git -C "$root" cat-file -e "$release^{commit}" 2>/dev/null; then
  echo "commit $release is not in this clone; run git fetch --unshallow" >&2
  exit 1
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/release"
git -C "$root" archive "$release" | tar -x -C "$work/release"
