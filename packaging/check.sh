#!/usr/bin/env bash
# Tries what build.sh and packages.sh have made: the alertmanager image's root, which has nothing but tocsin, and each package from
# its installation to its removal. As root; each in a copy of the machine's root, with loopback and processes of its
# own, so that nothing stays behind. Needs rpm and systemd.
set -euo pipefail
cd "$(dirname "$0")/.."
tocsin=$PWD/target/packages/tocsin

# What `tocsin demo --stand-ins` looks for.
listen=127.0.0.1:19095

# The arguments of each instruction $2 in the Dockerfile's stage $1.
instructions() { sed -n "/^FROM .* AS $1\$/,/^\$/s/^$2 //p" packaging/Dockerfile; }

# Runs the commands of the build stage. This machine has the packages that they need.
build_stage() {
  local line
  while read -ra line; do
    [[ ${line[0]} = @(apt-get|rustup) ]] || "${line[@]}" </dev/null
  done < <(instructions build RUN)
}

# Lays out the filesystem of stage $1 in the directory $2, with the devices and processes that an engine mounts.
unpack() {
  local root=$2 line owner
  mount -t tmpfs none "$root"
  while read -ra line; do
    owner=0:0
    [[ ${line[1]} != --chown=* ]] || owner=${line[1]#--chown=}
    mkdir -p "$(dirname "$root${line[-1]}")"
    cp -r "${line[-2]/#\/src\//$PWD/}" "$root${line[-1]}"
    chown "$owner" "$root${line[-1]}"
  done < <(instructions "$1" COPY)
  ls "$root"/usr/share/doc/tocsin/{LICENSE,NOTICE,THIRD-PARTY-LICENSES} >/dev/null
  mkdir "$root"/{dev,proc}
  mount --rbind /dev "$root/dev"
  mount -t proc proc "$root/proc"
}

# The default command of stage $1, one word a line.
default_command() { { instructions "$1" ENTRYPOINT; instructions "$1" CMD; } | tr -d '[]",' | tr ' ' '\n'; }

# Waits until tocsin responds at the address $1. $2 is the program to ask with.
await() {
  for _ in $(seq 300); do
    ! "$2" queues --tocsin.url="http://$1" >/dev/null 2>&1 || return 0
    sleep 0.1
  done
  echo "tocsin did not start" >&2
  return 1
}

# Runs the image with its defaults, as Docker does, and expects a silence to survive a restart and a crash.
try_alertmanager_image() {
  local root command user run service signal counts=() url=--alertmanager.url=http://127.0.0.1:9093
  root=$(mktemp -d)
  unpack alertmanager "$root"
  # The container's own address, which it advertises to peers. There is no default route.
  ip link add name eth0 type veth peer name host0
  ip address add 172.17.0.2/16 dev eth0
  ip link set eth0 up
  ip link set host0 up
  # A volume that Alertmanager has used.
  mount -t tmpfs -o uid=65534,gid=65534,mode=755 none "$root$(instructions alertmanager VOLUME)"
  mount -o remount,ro "$root"

  mapfile -t command < <(default_command alertmanager)
  user=$(instructions alertmanager USER)
  run=(unshare --root="$root" --wd="$(instructions alertmanager WORKDIR)" --setuid="${user%:*}" --setgid="${user#*:}")
  "${run[@]}" /bin/amtool check-config /etc/alertmanager/alertmanager.yml
  for signal in TERM KILL TERM; do
    "${run[@]}" "${command[@]}" &
    service=$!
    await 127.0.0.1:9093 "$tocsin"
    "${run[@]}" /bin/amtool silence add "alertname=Before$signal" --comment=kept --author=check "$url"
    counts+=("$("${run[@]}" /bin/amtool silence query -q "$url" | wc -l)")
    kill "-$signal" "$service"
    wait "$service" || [ "$signal" = KILL ]
  done
  diff <(echo 1 2 3) <(echo "${counts[@]}")
  [ "$(stat -c %u "$root/alertmanager/silences")" = 65534 ]
}

try_package() {
  local root
  root=$(mktemp -d)
  mount -t tmpfs none "$root"
  mkdir "$root"/{upper,work,root}
  mount -t overlay overlay -o "lowerdir=/,upperdir=$root/upper,workdir=$root/work" "$root/root"
  root=$root/root
  mount --rbind /dev "$root/dev"
  mount -t proc proc "$root/proc"
  mount -t tmpfs none "$root/tmp"
  mount -t tmpfs none "$root/run"
  mount --bind "$PWD" "$root/mnt"
  chroot "$root" /mnt/packaging/check.sh "installed $1"
}

install() {
  case $1 in
    deb) dpkg -i target/packages/tocsin_*-"$2"_*.deb ;;
    rpm) rpm --force-debian --nodeps -U target/packages/tocsin-*-"$2".*.rpm ;;
  esac
}

# Runs the unit's command as its user, on sockets that it is passed.
start() {
  local unit=/usr/lib/systemd/system/tocsin.service user command
  user=$(sed -n 's/^User=//p' $unit)
  read -ra command < <(sh -euc "$(sed -n 's/^Environment=//p' $unit); . /etc/default/tocsin; echo $(sed -n 's/^ExecStart=//p' $unit)")
  setpriv --reuid="$user" --regid="$user" --init-groups systemd-socket-activate --listen=$listen "${command[@]}" &
  service=$!
  await "$listen" tocsin
}

stop() {
  kill "$service"
  wait "$service"
}

installed() {
  local url=--alertmanager.url=http://$listen service
  install "$1" 1
  ls /usr/share/doc/tocsin/{copyright,NOTICE,THIRD-PARTY-LICENSES,runbooks.md} >/dev/null
  ls /usr/share/tocsin/schemas/{tocsin.schema,tests.schema,openapi}.json >/dev/null
  systemd-analyze verify --man=no /usr/lib/systemd/system/tocsin.{service,socket}
  tocsin check-config /etc/tocsin/tocsin.yml --delivery.local-routes=/etc/tocsin/routes.yml
  tocsin demo --write /tmp/demo >/dev/null
  rm -f /tmp/demo/{fallback,tocsin}.yml
  cp -r /tmp/demo/. /etc/tocsin
  [ "$(stat -c %a:%U /etc/tocsin/{fallback,routes}.yml | uniq)" = 600:tocsin ]
  echo '# edited' | tee -a /etc/tocsin/*.yml
  sed -i 's/^flags:$/&\n  delivery.local-routes: alertmanager.yml\n  log.level: error/' /etc/tocsin/tocsin.yml
  sha256sum /etc/default/tocsin /etc/tocsin/*.yml >/tmp/edited
  start
  tocsin demo --stand-ins </dev/null
  tocsin silence add alertname=Kept --comment=kept "$url"
  stop

  install "$1" 2
  start
  tocsin silence query "$url" | grep Kept
  stop

  sha256sum --check --quiet /tmp/edited

  case $1 in
    deb) dpkg -r tocsin ;;
    rpm) rpm --force-debian -e tocsin ;;
  esac
  [ ! -e /usr/bin/tocsin ]
  [ -n "$(ls /var/lib/tocsin)" ]
  if [ "$1" = deb ]; then
    dpkg -P tocsin
    for path in /var/{lib,spool}/tocsin /etc/default/tocsin /etc/tocsin/{alertmanagers,fallback,jobs,prometheus,routes,tocsin}.yml; do [ ! -e "$path" ]; done
    ! getent passwd tocsin
  fi
}

case ${1:-} in
  '')
    build_stage
    for what in try_alertmanager_image "try_package deb" "try_package rpm"; do
      echo "--- $what"
      unshare --mount --net --pid --fork --kill-child --mount-proc "$0" "$what"
    done
    ;;
  try_*)
    ip link set lo up
    $1
    ;;
  *) $1 ;;
esac
