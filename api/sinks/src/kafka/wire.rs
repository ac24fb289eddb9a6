//! The primitive types of the Kafka protocol. Integers are big-endian.

use bytes::BufMut as _;

/// A response that ends early.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Truncated;

/// The unread part of a response.
pub(super) struct Reader<'a> {
    rest: &'a [u8],
    /// Whether lengths are varints, and structures end in tagged fields (KIP-482).
    pub(super) is_flexible: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn new(rest: &'a [u8]) -> Self {
        let is_flexible = false;
        Self { rest, is_flexible }
    }

    pub(super) fn chunk<const N: usize>(&mut self) -> Result<[u8; N], Truncated> {
        let (chunk, rest) = self.rest.split_first_chunk().ok_or(Truncated)?;
        self.rest = rest;
        Ok(*chunk)
    }

    /// Reads `length` bytes. A negative length stands for null, which is read as empty.
    fn slice(&mut self, length: i32) -> Result<&'a [u8], Truncated> {
        let length = usize::try_from(length).unwrap_or(0);
        let (slice, rest) = self.rest.split_at_checked(length).ok_or(Truncated)?;
        self.rest = rest;
        Ok(slice)
    }

    pub(super) fn skip(&mut self, length: i32) -> Result<(), Truncated> {
        self.slice(length).map(drop)
    }

    pub(super) fn i16(&mut self) -> Result<i16, Truncated> {
        self.chunk().map(i16::from_be_bytes)
    }

    pub(super) fn i32(&mut self) -> Result<i32, Truncated> {
        self.chunk().map(i32::from_be_bytes)
    }

    pub(super) fn i64(&mut self) -> Result<i64, Truncated> {
        self.chunk().map(i64::from_be_bytes)
    }

    /// Reads an unsigned varint of at most 28 bits.
    fn varint(&mut self) -> Result<i32, Truncated> {
        let mut value = 0;
        for shift in [0, 7, 14, 21] {
            let [byte] = self.chunk()?;
            value |= i32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(Truncated)
    }

    /// Skips the tagged fields that end a structure in a flexible version.
    pub(super) fn skip_tags(&mut self) -> Result<(), Truncated> {
        if self.is_flexible {
            for _ in 0..self.varint()? {
                let (_tag, length) = (self.varint()?, self.varint()?);
                self.skip(length)?;
            }
        }
        Ok(())
    }

    pub(super) fn string(&mut self) -> Result<String, Truncated> {
        let length = if self.is_flexible {
            self.varint()? - 1
        } else {
            self.i16()?.into()
        };
        Ok(String::from_utf8_lossy(self.slice(length)?).into_owned())
    }

    pub(super) fn bytes(&mut self) -> Result<&'a [u8], Truncated> {
        let length = self.i32()?;
        self.slice(length)
    }

    /// Reads the number of elements in an array, which is negative for null.
    pub(super) fn count(&mut self) -> Result<i32, Truncated> {
        if self.is_flexible {
            Ok(self.varint()? - 1)
        } else {
            self.i32()
        }
    }

    /// Reads an array. Memory grows with the elements that are present, not with the claimed count.
    pub(super) fn array<T>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T, Truncated>,
    ) -> Result<Vec<T>, Truncated> {
        let mut elements = Vec::new();
        for _ in 0..self.count()? {
            elements.push(element(self)?);
        }
        Ok(elements)
    }
}

/// Appends a string of less than 32 KiB.
pub(super) fn put_string(out: &mut Vec<u8>, text: &str) {
    out.put_i16(text.len() as i16);
    out.extend_from_slice(text.as_bytes());
}

/// Appends the bytes that `write` produces, preceded by their length.
pub(super) fn put_sized(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.put_i32(0);
    write(out);
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

/// Appends a string in the form of the flexible versions.
pub(super) fn put_compact_string(out: &mut Vec<u8>, text: &str) {
    put_unsigned_varint(out, text.len() + 1);
    out.extend_from_slice(text.as_bytes());
}

fn put_unsigned_varint(out: &mut Vec<u8>, mut rest: usize) {
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claimed_length_beyond_the_response_is_refused() {
        let claim = [0x7f, 0xff, 0xff, 0xff, 0, 1];
        assert_eq!(Reader::new(&claim).array(Reader::i16), Err(Truncated));
        assert_eq!(Reader::new(&claim).bytes(), Err(Truncated));
        assert_eq!(Reader::new(&claim).string(), Err(Truncated));
        assert_eq!(Reader::new(&[0xff, 0xff]).string(), Ok(String::new()));
    }
}
