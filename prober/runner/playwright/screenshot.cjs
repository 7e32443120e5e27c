// Makes a screenshot small enough for a recording. The PNG of a page with a photo is too large.
const fs = require("node:fs");
const { createRequire } = require("node:module");
const path = require("node:path");
const { settings } = require("./run.cjs");

/** @typedef {{ width: number, height: number, data: Buffer }} Picture Four bytes for each pixel. */

/** @type {(picture: Picture) => Picture} Each new pixel is the mean of four. */
function halve({ width, height, data }) {
  const half = { width: width >> 1, height: height >> 1 };
  const bytes = Buffer.alloc(half.width * half.height * 4);
  for (let at = 0; at < bytes.length; at++) {
    const pixel = at >> 2;
    const upper = (Math.floor(pixel / half.width) * width + (pixel % half.width)) * 8 + (at & 3);
    const lower = upper + width * 4;
    bytes[at] = (data[upper] + data[upper + 4] + data[lower] + data[lower + 4]) >> 2;
  }
  return { ...half, data: bytes };
}

/** @param {string} file */
function shrink(file) {
  try {
    if (fs.statSync(file).size <= settings.screenshotBytesMax) return;
    // The runner's own version of Playwright is known to bundle pngjs.
    const load = createRequire(path.join(settings.modules, "playwright/index.js"));
    const { PNG } = load("playwright-core/lib/utilsBundle");
    let bytes = fs.readFileSync(file);
    let picture = PNG.sync.read(bytes);
    while (bytes.length > settings.screenshotBytesMax) {
      picture = halve(picture);
      bytes = PNG.sync.write(picture);
    }
    fs.writeFileSync(file, bytes);
  } catch {
    // The runner reports a screenshot that is missing or too large.
  }
}

module.exports = { shrink };
