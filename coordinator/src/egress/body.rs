//! Reads the body of an answer, up to a limit.

/// Returns the whole body, or `None` as soon as it has more than `bytes_max` bytes.
pub(crate) async fn read_limited(
    response: &mut reqwest::Response,
    bytes_max: usize,
) -> reqwest::Result<Option<Vec<u8>>> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > bytes_max {
            return Ok(None);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Some(body))
}
