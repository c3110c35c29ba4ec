# The package for the Red Hat family. `make rpm` builds it from the same files as the Debian package.
Name: hbtui
Version: @VERSION@
Release: 1
Summary: High availability for Linux: heartbeat, takeover, and a window on it
License: GPL-2.0-or-later
AutoReqProv: no
Requires: ((python3 >= @FIRST@ with python3 < @AFTER@) or python3.11 or python3.12 or python3.13 or python3.14)
Requires: glibc >= @LIBC@, systemd, findutils
Requires(pre): shadow-utils
Recommends: nftables, iproute, logrotate
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio

%description
Two machines watch each other, and the address, the web server, the file system or the database of the one that fails
starts on the other, usually within a second. hbtui reads the files and runs the scripts of Linux-HA heartbeat. The
package enables and starts nothing: "hbctl init" writes the first files.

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
/usr/bin/*
/usr/sbin/*
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/man/man*/*
%config(noreplace) /etc/logrotate.d/hbtui
%dir /etc/ha.d
%dir /etc/ha.d/resource.d
%dir /var/lib/hbcore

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
