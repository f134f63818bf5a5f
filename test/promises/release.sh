# Sourced by check-api and record. $work is a directory that is removed on exit.
GO=${GO:-go}
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# unpack COMMIT puts the sources of a release into $work/COMMIT.
unpack() {
  if ! git -C "$root" cat-file -e "$1^{commit}" 2>/dev/null; then
    echo "commit $1 is not in this clone; run git fetch --unshallow" >&2
    exit 1
  fi
  mkdir "$work/$1"
  git -C "$root" archive "$1" | tar -x -C "$work/$1"
}
