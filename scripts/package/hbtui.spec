# The package for the Red Hat family. `make rpm` builds it from the same files as the Debian package.
Name: hbtui
Version: @VERSION@
Release: 1
Summary: High availability cluster manager with virtual IP failover and a TUI
License: GPL-2.0-or-later AND @LICENSES@
URL: @URL@
Packager: @MAINTAINER@
AutoReqProv: no
Requires: ((python3 >= @FIRST@ with python3 < @AFTER@) or python3.11 or python3.12 or python3.13 or python3.14 or python3.15)
Requires: glibc >= @LIBC@, libgcc, libstdc++, systemd, findutils
Requires(pre): shadow-utils, /usr/bin/flock
Recommends: nftables, iproute, logrotate, procps-ng
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio

%description
hbtui provides high availability for Linux services. When a node fails, its
virtual IPs, file systems and services fail over to another node, usually
within a second. hbtui uses the configuration files and resource scripts of
Linux-HA heartbeat. Its TUI can also manage Pacemaker clusters.

No service is enabled or started. Run "hbctl cluster setup" to create a cluster.
The guides are in /usr/share/doc/hbtui/docs.

%install
cp -a @ROOT@/. %{buildroot}

%files
%dir /usr/lib/hbtui
%dir /usr/lib/hbtui/bin
%ghost /usr/lib/hbtui/bin/python
/usr/lib/hbtui/bin/hb*
/usr/lib/hbtui/lib
/usr/lib/hbtui/pyvenv.cfg
/usr/lib/hbtui/steps
/usr/lib/hbtui/wire-version
/usr/bin/*
/usr/sbin/*
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/man/man*/*
%dir /usr/share/doc/hbtui
/usr/share/doc/hbtui/*.md
/usr/share/doc/hbtui/docs
%license /usr/share/doc/hbtui/licenses
%config(noreplace) /etc/logrotate.d/hbtui
%dir /etc/ha.d
%dir /etc/ha.d/resource.d
%dir /var/lib/hbcore

%pre
@PREINST@
%post
/usr/lib/hbtui/steps python
/usr/lib/hbtui/steps installed
[ $1 = 1 ] || /usr/lib/hbtui/steps upgraded

%preun
[ $1 != 0 ] || /usr/lib/hbtui/steps removing

# Detect a change of Python. RPM's file triggers watch whole directories only, so these run after every transaction
# that installs or removes a program.
%transfiletriggerin -- /usr/bin
/usr/lib/hbtui/steps python-changed

%transfiletriggerpostun -- /usr/bin
/usr/lib/hbtui/steps python-changed
