# packages.sh runs rpmbuild on this file, with the files to package in %%{staged}.
Name: tocsin
Version: %{package_version}
Release: %{package_release}
Summary: Prometheus-side notifier sidecar
License: Apache-2.0
Requires(pre): shadow-utils
Requires: /usr/bin/kill

# The binary is already built and stripped, and the man pages are compressed.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _binary_payload w9.zstdio
%global _build_id_links none

%description
Accepts alerts from Prometheus and other rule engines, stores them on disk,
and retries until every Alertmanager has accepted them. With an
alertmanager.yml, it notifies receivers itself: as a fallback, or in place of
Alertmanager.

%install
cp -a %{staged}/. %{buildroot}
mkdir -p %{buildroot}/var/lib/tocsin %{buildroot}/var/spool/tocsin

%pre
getent group tocsin >/dev/null || groupadd --system tocsin
getent passwd tocsin >/dev/null ||
  useradd --system --gid tocsin --home-dir /var/lib/tocsin --no-create-home --shell /sbin/nologin tocsin

%post
/usr/share/tocsin/setup.sh /usr/share/tocsin/templates
[ ! -d /run/systemd/system ] || systemctl daemon-reload

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl disable --now tocsin.service tocsin.socket || true
fi

%postun
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  [ "$1" = 0 ] || systemctl try-restart tocsin.service || true
fi

%files
%defattr(-,root,root,-)
# setup.sh creates these two. Older packages contain them, so an upgrade would remove them if they were not listed.
%ghost %config(noreplace) %attr(644,root,root) /etc/default/tocsin
%ghost %config(noreplace) %attr(644,root,root) /etc/tocsin/prometheus.yml
%attr(700,tocsin,tocsin) %dir /var/lib/tocsin
%ghost %attr(3733,tocsin,tocsin) %dir /var/spool/tocsin
%dir /etc/tocsin
%doc /usr/share/doc/tocsin
/usr/bin/alert-on-failure
/usr/bin/tocsin
/usr/lib/systemd/system/tocsin.*
/usr/share/bash-completion/completions/tocsin
/usr/share/fish/vendor_completions.d/tocsin.fish
/usr/share/man/man1/tocsin*
/usr/share/tocsin
/usr/share/zsh/site-functions/_tocsin
