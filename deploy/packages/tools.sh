# shellcheck shell=bash
# Installs the tools of deploy/release into target/release-tools, unless they are on the PATH.
tools=$PWD/target/release-tools
export PATH=$PATH:$tools/bin:$tools/helm/bin:$tools/syft/bin

has() { command -v "$1" >/dev/null; }

fail() {
    echo "error: $1" >&2
    exit "${2-1}"
}

# from_debian PROGRAM PACKAGE
from_debian() {
    has "$1" && return
    { [ "$(id -u)" = 0 ] && has apt-get; } || fail "$1 is missing: install the package $2"
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$2" >/dev/null
}

# from_crates CRATE VERSION [DEPENDENCY...]: optimises only these dependencies, to compile faster.
from_crates() {
    local crate options=(--debug --locked --no-default-features --config profile.dev.debug=false)
    has "$1" && return
    for crate in "${@:3}"; do
        options+=(--config "profile.dev.package.$crate.opt-level=3")
        options+=(--config "profile.dev.package.$crate.debug-assertions=false")
    done
    echo "installing $1"
    cargo install --quiet "${options[@]}" --root "$tools" "$1@$2"
}

# from_conda PROGRAM PACKAGE
from_conda() {
    has "$1" && return
    has micromamba || fail "$1 is missing: install it, or micromamba, which then installs it"
    echo "installing $1"
    micromamba create --quiet --yes --prefix "$tools/$1" --channel conda-forge "$2"
}

# install_tools ARTEFACT...
install_tools() {
    local artefact
    has cargo || fail "cargo is missing: install Rust 1.100 or newer"
    from_debian cc build-essential
    from_debian make build-essential
    from_debian objcopy binutils
    from_debian python3 python3
    for artefact; do
        case "$artefact" in
            deb)
                from_debian xz xz-utils
                from_crates cargo-deb 3.8.0
                ;;
            rpm) from_crates cargo-generate-rpm 0.21.1 sha2 sha3 keccak zlib-rs ;;
            image) from_debian /usr/sbin/update-ca-certificates ca-certificates ;;
            runner-image) from_debian mmdebstrap mmdebstrap ;;
            chart) from_conda helm kubernetes-helm ;;
            sbom) from_conda syft syft=1.44 ;;
        esac
    done
}
