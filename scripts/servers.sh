# Sourced by the scripts that start servers. At the exit it ends the processes in pids and removes the directory dir.
dir=$(mktemp -d "${SCRATCH:-${TMPDIR:-/tmp}}/skylark-bench-XXXXXX")
pids=()
java_flags=(-XX:+UseG1GC -XX:G1HeapRegionSize=16m -XX:MaxDirectMemorySize=4g
  --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED
  --add-exports=java.base/jdk.internal.ref=ALL-UNNAMED)

stop_servers() { # signal
  for p in "${pids[@]}"; do kill -s "$1" "$p" || true; done
  for p in "${pids[@]}"; do wait "$p" || true; done
  pids=()
} 2>/dev/null
trap 'stop_servers TERM; rm -rf "$dir"' EXIT

await() { # port pid log
  for _ in $(seq 240); do
    (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null && return 0
    kill -0 "$2" 2>/dev/null || break
    sleep 0.25
  done
  echo "nothing listens on port $1; the end of the log:" >&2
  tail -20 "$3" >&2
  return 1
}
