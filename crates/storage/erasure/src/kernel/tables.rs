//! Multiplication tables for every field constant, in the formats that the SIMD instructions need.

use reed_solomon_erasure::galois_8::MUL_TABLE;

/// `NIBBLES[c]` are the products of `c` with the low nibbles 0 to 15, then with the high nibbles 0 to 240: shuffles
/// look up 16 bytes at once (Plank, Greenan, Miller: "Screaming fast Galois field arithmetic", FAST 2013). 8 KiB.
pub(super) static NIBBLES: [[[u8; 16]; 2]; 256] = nibbles();

/// `AFFINE[c]` is multiplication by `c` as the bit matrix that GF2P8AFFINEQB takes. 2 KiB.
///
/// The instruction GF2P8MULB cannot serve: its polynomial is 0x11b, the field's is 0x11d.
#[cfg(target_arch = "x86_64")]
pub(super) static AFFINE: [u64; 256] = affine();

const fn nibbles() -> [[[u8; 16]; 2]; 256] {
    let mut tables = [[[0; 16]; 2]; 256];
    let mut constant = 0;
    while constant < 256 {
        let mut nibble = 0;
        while nibble < 16 {
            tables[constant][0][nibble] = MUL_TABLE[constant][nibble];
            tables[constant][1][nibble] = MUL_TABLE[constant][nibble << 4];
            nibble += 1;
        }
        constant += 1;
    }
    tables
}

/// Builds the bit matrix for multiplication by each field constant. Row i selects the input bits that form output bit
/// i, and is byte 7 - i of the word.
#[cfg(target_arch = "x86_64")]
const fn affine() -> [u64; 256] {
    let mut matrices = [0; 256];
    let mut constant = 0;
    while constant < 256 {
        let mut cell = 0;
        while cell < 64 {
            let (output_bit, input_bit) = (cell / 8, cell % 8);
            let product = MUL_TABLE[constant][1 << input_bit];
            matrices[constant] |= ((product >> output_bit & 1) as u64) << ((7 - output_bit) * 8 + input_bit);
            cell += 1;
        }
        constant += 1;
    }
    matrices
}
