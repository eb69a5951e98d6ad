# A normal user with sudo. ./dev installs the rest.
# build/ is a volume (devcontainer.json): a folder that is shared with macOS or Windows is slow, and may hold no sockets.
FROM debian:13
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates git passwd sudo
RUN useradd --create-home --shell /bin/bash dev && echo 'dev ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/dev
