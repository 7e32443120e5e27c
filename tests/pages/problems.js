// Returns what is wrong with the open page, as a list of sentences: overflow, contrast below WCAG AA, small text or
// targets, words of drawings that collide, and things without a name for a screen reader.
const problems = new Set();
// A phone zooms out to show a page that is too wide, so innerWidth is no measure.
const width = document.documentElement.clientWidth;
const quote = text => JSON.stringify(text.trim().slice(0, 30));
const describe = element => `${element.tagName.toLowerCase()}.${element.getAttribute("class") ?? ""}`;

// Colours: [red, green, blue, opacity], as the browser paints them.
const canvas = Object.assign(document.createElement("canvas"), { width: 1, height: 1 });
const brush = canvas.getContext("2d", { willReadFrequently: true });
function colour(css) {
  brush.clearRect(0, 0, 1, 1);
  brush.fillStyle = "#000";
  brush.fillStyle = css;
  brush.fillRect(0, 0, 1, 1);
  const [red, green, blue, opacity] = brush.getImageData(0, 0, 1, 1).data;
  return [red, green, blue, opacity / 255];
}
const over = (top, below, opacity = 1) =>
  [0, 1, 2].map(i => top[i] * top[3] * opacity + below[i] * (1 - top[3] * opacity));

// The contrast of two colours by WCAG 2.
function contrast(a, b) {
  const linear = value => (value / 255 <= 0.03928 ? value / 255 / 12.92 : ((value / 255 + 0.055) / 1.055) ** 2.4);
  const luminance = ([red, green, blue]) => 0.2126 * linear(red) + 0.7152 * linear(green) + 0.0722 * linear(blue);
  const [dark, light] = [luminance(a), luminance(b)].sort((x, y) => x - y);
  return (light + 0.05) / (dark + 0.05);
}

function background(element) {
  const layers = [];
  for (let at = element; at; at = at.parentElement) layers.push(colour(getComputedStyle(at).backgroundColor));
  return layers.reverse().reduce((below, layer) => over(layer, below), colour("Canvas"));
}

// What is painted behind a word of a drawing.
function behindWord(svg, box) {
  const [x, y] = [box.left + 3, (box.top + box.bottom) / 2];
  let found = background(svg.parentElement);
  for (const shape of svg.querySelectorAll("rect, circle")) {
    const area = shape.getBoundingClientRect();
    const isBehind = area.left <= x && area.right >= x && area.top <= y && area.bottom >= y;
    const fill = getComputedStyle(shape).fill;
    if (isBehind && !fill.startsWith("url")) found = over(colour(fill), found);
  }
  return found;
}

function checkText(node) {
  const element = node.parentElement;
  if (!node.data.trim() || element.closest("script, style, title")) return;
  const range = document.createRange();
  range.selectNode(node);
  const box = range.getBoundingClientRect();
  const style = getComputedStyle(element);
  if (box.width < 3 || style.visibility === "hidden") return;
  const svg = element.closest("svg");
  let opacity = 1;
  for (let at = element; at; at = at.parentElement) opacity *= Number(getComputedStyle(at).opacity);
  const behind = svg ? behindWord(svg, box) : background(element);
  const found = contrast(over(colour(svg ? style.fill : style.color), behind, opacity), behind);
  const size = parseFloat(style.fontSize);
  const isLarge = size >= 24 || (size >= 18.66 && Number(style.fontWeight) >= 700);
  if (found < (isLarge ? 3 : 4.5)) {
    problems.add(`contrast ${found.toFixed(2)} of ${describe(element)} ${quote(node.data)}`);
  }
  if (size < 11.5) problems.add(`text of ${size} px in ${describe(element)} ${quote(node.data)}`);
  const clips = [...(function* () { for (let at = element; at; at = at.parentElement) yield at; })()];
  const isCut = !svg && !clips.some(at => getComputedStyle(at).overflowX !== "visible") && box.right > width + 1;
  if (isCut) problems.add(`text beyond the edge in ${describe(element)} ${quote(node.data)}`);
}

const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
while (walker.nextNode()) checkText(walker.currentNode);

if (document.documentElement.scrollWidth > width + 1) {
  const widest = [...document.querySelectorAll("body *")]
    .filter(element => element.getBoundingClientRect().right > width + 1)
    .slice(0, 3);
  problems.add(`the page is ${document.documentElement.scrollWidth} px wide: ${widest.map(describe).join(", ")}`);
}

for (const svg of document.querySelectorAll("svg")) {
  const words = [...svg.querySelectorAll("text")].map(word => [quote(word.textContent), word.getBoundingClientRect()]);
  words.forEach(([word, a], i) => {
    if (a.width && (a.left < -1 || a.right > width + 1)) problems.add(`the word ${word} is cut off`);
    for (const [other, b] of words.slice(i + 1)) {
      const collides = a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom - 3 && b.top < a.bottom - 3;
      if (collides) problems.add(`the words ${word} and ${other} overlap`);
    }
  });
  const isInner = svg.parentElement.closest("svg, [aria-hidden=true]") || svg.getAttribute("aria-hidden") === "true";
  if (!isInner && !svg.getAttribute("aria-label")) problems.add(`${describe(svg)} has no name`);
}

for (const element of document.querySelectorAll("a, button, summary, input")) {
  const box = element.getBoundingClientRect();
  const name = element.getAttribute("aria-label") ?? (element.labels?.[0] ?? element).textContent;
  if (box.width && !name.trim()) problems.add(`${describe(element)} has no name`);
  if (element.matches("a") && !element.getAttribute("href")) problems.add(`the link ${quote(name)} leads nowhere`);
  const isInText = element.closest("p, td, th, li, dd, pre, footer");
  if (width < 500 && box.width && box.height < 24 && !isInText) {
    problems.add(`${describe(element)} ${quote(name)} is ${Math.round(box.height)} px high, too small for a thumb`);
  }
}
if (document.querySelectorAll("h1").length !== 1 || !document.querySelector("h1").textContent.trim()) {
  problems.add("the page has no head sentence");
}
if (window.hacked) problems.add(`hostile text ran: ${window.hacked}`);
return [...problems];
