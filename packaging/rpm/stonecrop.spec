# Used by scripts/package, which stages the files.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none

Name: stonecrop
Version: %{package_version}
Release: 1
Summary: S3-compatible, erasure-coded object store
License: Apache-2.0
Requires(pre): /usr/sbin/useradd
Recommends: ca-certificates

%description
Stores objects as data and parity shards on the disks of one or many machines.
One binary is the server, its administration tool and an S3 client.

%install
cp -a "%{staged}/." "%{buildroot}"

%pre
getent passwd stonecrop >/dev/null ||
    useradd --system --user-group --home-dir /var/lib/stonecrop --no-create-home --shell /usr/sbin/nologin stonecrop

%post
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    systemctl --no-block try-restart stonecrop.service
fi

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    systemctl disable --now stonecrop.service
fi

%postun
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
fi

%files
%config(noreplace) /etc/default/stonecrop
/usr/bin/stonecrop
/usr/lib/systemd/system/stonecrop.service
/usr/lib/systemd/system-generators/stonecrop-mounts
/usr/share/bash-completion/completions/stonecrop
/usr/share/fish/vendor_completions.d/stonecrop.fish
/usr/share/zsh/site-functions/_stonecrop
/usr/share/man/man1/*
/usr/share/doc/stonecrop
/usr/share/licenses/stonecrop
/usr/share/stonecrop
