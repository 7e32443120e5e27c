//! Generates the tonic services from `schema/api.proto`, without protoc.
fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=schema");
    // This is a link to the schema of probity-proto, so that `cargo package` includes the files.
    println!("cargo:rerun-if-changed=messages");
    let descriptors = protox::compile(["schema/api.proto"], ["schema", "messages"])?;
    let own =
        descriptors.file.iter().filter(|f| std::path::Path::new("schema").join(f.name()).exists());
    let declared_here: std::collections::BTreeSet<_> =
        own.flat_map(|file| &file.message_type).map(|m| m.name().to_owned()).collect();
    let mut build =
        tonic_prost_build::configure().btree_map(".").codec_path("crate::codec::LimitedCodec");
    // All other messages come from the crate probity-proto.
    for file in &descriptors.file {
        let messages = file.message_type.iter().map(|m| m.name());
        let enums = file.enum_type.iter().map(|e| e.name());
        for name in messages.chain(enums) {
            if !declared_here.contains(name) {
                let path = format!(".probity.v1.{name}");
                build = build.extern_path(&path, format!("::probity_proto::v1::{name}"));
            }
        }
    }
    build.compile_fds(descriptors)?;
    Ok(())
}
