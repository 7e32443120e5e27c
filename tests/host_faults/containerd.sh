#!/bin/sh
# Runs containerd in the current directory, with one image that has only busybox.
# containerd.rs starts this with mounts and process ids of its own, so nothing outlives it.
set -eu
mount -t tmpfs none /run
mount -t tmpfs none /var/lib
mkdir -p image/root/bin cni
cp "$(command -v busybox)" image/root/bin/
tar -C image/root -cf image/layer.tar bin
cat >image/config.json <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux",
 "config": {"Entrypoint": ["/bin/busybox", "sleep", "900"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <image/layer.tar | cut -c-64)"]}}
END
cat >image/manifest.json <<END
[{"Config": "config.json", "RepoTags": ["test.invalid/busybox:1"], "Layers": ["layer.tar"]}]
END
tar -C image -cf image.tar manifest.json config.json layer.tar
cat >cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isGateway": true,
 "ipam": {"type": "host-local", "subnet": "10.88.0.0/24"}}]}
END
cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[grpc]
address = "$PWD/socket"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "test.invalid/busybox:1"
restrict_oom_score_adj = true
disable_apparmor = true
containerd = {snapshotter = "native"}
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni"}
END
containerd --config containerd.toml &
# The socket exists a moment before it listens, and ctr gives up at a refusal.
for _ in $(seq 100); do
    ctr --address socket version >/dev/null && break
    sleep 0.1
done
ctr --address socket --connect-timeout 60s -n k8s.io images import --snapshotter native image.tar
echo "the image is imported"
wait
