# Starts and stops the servers of scripts/compare. At the exit it ends them and removes the directory dir.
# A system is RocketMQ, which runs from the directory jars; any other name means Skylark. After a start, $! is the server's pid.
: "${SKYLARK:=bin/skylark}"
dir=$(mktemp -d "${SCRATCH:-${TMPDIR:-/tmp}}/skylark-bench-XXXXXX")
data=$dir/data
mkdir "$data"
secure='' # while the servers have access control and TLS: the directory of `skylark secure init`
declare -A pid=() heap=([namesrv]='-Xms256m -Xmx256m' [controller]='-Xms256m -Xmx256m' [proxy]=${HEAP:--Xms1g -Xmx1g})
java_flags=(-XX:+UseG1GC -XX:G1HeapRegionSize=16m -XX:MaxDirectMemorySize=4g
  --add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED
  --add-exports=java.base/jdk.internal.ref=ALL-UNNAMED)

start() { # name command...
  "${@:2}" >"$data/$1.log" 2>&1 &
  pid[$1]=$!
}

await() { # name port
  for _ in $(seq 240); do
    (exec 3<>"/dev/tcp/127.0.0.1/$2") 2>/dev/null && return 0
    kill -0 "${pid[$1]}" 2>/dev/null || break
    sleep 0.25
  done
  echo "nothing listens on port $2; the end of the log:" >&2
  tail -20 "$data/$1.log" >&2
  return 1
}

stop() { # signal name...
  local name
  for name in "${@:2}"; do kill -s "$1" "${pid[$name]}" || true; done
  for name in "${@:2}"; do wait "${pid[$name]}" || true; unset "pid[$name]"; done
} 2>/dev/null
trap 'stop TERM "${!pid[@]}"; rm -rf "$dir"' EXIT

# wipe ends all servers and removes their data.
wipe() { # signal
  stop "$1" "${!pid[@]}"
  rm -rf "${data:?}"/*
}

launch() { # system role name flags...
  if [ "$1" = RocketMQ ]; then
    # shellcheck disable=SC2086 # a list
    start "$3" java ${heap[$2]} "${java_flags[@]}" "-Duser.home=$data/$3" "-Drocketmq.home.dir=$data" -cp "$jars/*" \
      "org.apache.rocketmq.$2.${2^}Startup" "${@:4}"
  elif [[ $2 == broker && -n ${PROFILE:-} ]]; then
    start "$3" "$SKYLARK" "$2" "${@:4}" -cpuprofile "$PROFILE/$3.prof"
  else
    start "$3" "$SKYLARK" "$2" "${@:4}"
  fi
}

# configure writes NAME.conf. RocketMQ accepts TLS by default, and replicates in plain text.
configure() { # system role name port settings...
  local auth=org.apache.rocketmq.auth
  case $2 in
  namesrv) printf '%s\n' "listenPort=$4" "kvConfigPath=$data/$3.json" ;;
  controller) printf '%s\n' controllerDLeger{Group=g,SelfId=n0,"Peers=n0-127.0.0.1:$4"} "controllerStorePath=$data/$3" ;;
  broker) printf '%s\n' brokerIP{1,2}=127.0.0.1 "listenPort=$4" "haListenPort=$(($4 + 1))" "storePathRootDir=$data/$3" \
    "storePathCommitLog=$data/$3/commitlog" diskMaxUsedSpaceRatio=95 ;;
  esac
  printf '%s\n' bindAddress=127.0.0.1 "${@:5}"
  if [[ -n $secure && $1 != RocketMQ ]]; then
    cat "$secure/$2.conf"
  elif [[ -n $secure && $2 == broker ]]; then
    grep -v '^tls' "$secure/broker.conf"
    echo "authenticationMetadataProvider=$auth.authentication.provider.LocalAuthenticationMetadataProvider"
    echo "authorizationMetadataProvider=$auth.authorization.provider.LocalAuthorizationMetadataProvider"
  fi
} >"$data/$3.conf"

server() { # system role name port settings...
  configure "$@"
  launch "$1" "$2" "$3" -c "$data/$3.conf"
  await "$3" "$4"
}

# grpc_service starts a name server on PORT, a proxy on the next port, and a broker on PORT + 10.
grpc_service() { # system local|cluster settings of the broker...
  local broker=("$1" broker broker $((PORT + 10)) "namesrvAddr=127.0.0.1:$PORT" "${@:3}") mode=()
  server Skylark namesrv namesrv "$PORT"
  if [ "$2" = local ]; then
    configure "${broker[@]}"
    mode=(-pm local -bc "$data/broker.conf")
  else
    server "${broker[@]}"
  fi
  printf '{"bindAddress": "127.0.0.1", "grpcServerPort": %d, "remotingListenPort": %d}' $((PORT + 1)) $((PORT + 2)) >"$data/proxy.json"
  launch "$1" proxy proxy "${mode[@]}" -pc "$data/proxy.json" -n "127.0.0.1:$PORT"
  await proxy $((PORT + 1))
}

# grpc_empty starts an empty grpc-go server, which is the lower bound.
grpc_empty() { # port
  start empty "$SKYLARK" bench grpc empty --endpoint "127.0.0.1:$1"
  await empty "$1"
}
