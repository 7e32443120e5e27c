//! Writes the seed inputs of all fuzz targets for cargo-fuzz: `cargo run -p probity-fuzz --
//! tests/fuzz/libfuzzer/corpus`.
//!
//! You can instead pass the name of a fuzz target and an input file. The program then runs that
//! target on the file, and prints the time and memory used.

use std::path::Path;

use probity_fuzz::shapes;

/// Besides the normal seeds, this program writes long inputs that are hard to parse. This is their
/// approximate size. It is only 4 KiB, because cargo-fuzz runs many variations of each input.
const LONG_BYTES: usize = 4 << 10;

fn main() -> std::io::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match args.as_slice() {
        [dir] => {
            for entry in probity_fuzz::ENTRIES {
                let dir = Path::new(dir).join(entry.name);
                std::fs::create_dir_all(&dir)?;
                for (i, seed) in (entry.seeds)().iter().enumerate() {
                    std::fs::write(dir.join(format!("seed-{i:02}")), seed)?;
                }
                for (i, (_, long)) in shapes::all(LONG_BYTES).enumerate() {
                    std::fs::write(dir.join(format!("long-{i:03}")), long)?;
                }
            }
        }
        [name, file] => {
            let (entry, input) = (probity_fuzz::entry(name), std::fs::read(file)?);
            println!("{} bytes: {:?}", input.len(), entry.measure(&input));
            entry.check(&input);
        }
        _ => {
            for entry in probity_fuzz::ENTRIES {
                println!("{:<18} {}", entry.name, entry.covers);
            }
        }
    }
    Ok(())
}
