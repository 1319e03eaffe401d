/** Finds the images in a ticket's description or a comment. */
import { type Node, Parser } from 'commonmark';

/** The indentation and markers of a line, with the part that is kept as the first group. */
const DEEP_NESTING = /^([ \t>*+\d.)-]{100})[ \t>*+\d.)-]+/gm;
const INLINE_CHARS_MAX = 4096;

/**
 * Returns the addresses of the images that the Markdown shows, in order and without duplicates.
 * They may be relative. Images in code or in an HTML comment are not shown, and so are left out.
 */
export function imageUrls(markdown: string): string[] {
  if (!/!\[|<img/i.test(markdown)) return [];
  const urls = new Set<string>();
  const html = new HtmlScanner(urls);
  const walker = parseInLinearTime(markdown).walker();
  for (let step = walker.next(); step !== null; step = walker.next()) {
    const { node, entering } = step;
    if (node.type === 'html_block' || node.type === 'html_inline') {
      html.scan(node.literal!);
    } else if (node.type === 'image' && entering) {
      if (!html.isInComment) urls.add(node.destination!);
      walker.resumeAt(node, false); // its description is shown as plain text
    }
  }
  urls.delete('');
  return [...urls];
}

/** The private parts of commonmark's parser that `parseInLinearTime` needs. */
interface ParserInternals {
  readonly inlineParser: { parse(block: { _string_content: string }): void };
}

/**
 * The parser's time is quadratic in the nesting depth, and on some texts in the length of a
 * paragraph. So the depth is limited, and a long paragraph is parsed in pieces, which end before an
 * image where possible.
 */
function parseInLinearTime(markdown: string): Node {
  const parser = new Parser();
  const { inlineParser } = parser as unknown as ParserInternals;
  const parseInlines = inlineParser.parse.bind(inlineParser);
  inlineParser.parse = (block) => {
    const text = block['_string_content'];
    for (let at = 0; at < text.length;) {
      const window = text.slice(at, at + INLINE_CHARS_MAX);
      const isLast = at + window.length === text.length;
      const lastImage = isLast
        ? 0
        : ([...window.matchAll(/!\[|<img|[!<](?:im?)?$/gi)].at(-1)?.index ?? 0);
      const piece = lastImage === 0 ? window : window.slice(0, lastImage);
      block['_string_content'] = piece;
      parseInlines(block);
      at += piece.length;
    }
  };
  return parser.parse(markdown.replaceAll(DEEP_NESTING, '$1 '));
}

/**
 * Reads the pieces of raw HTML in a document, each in one pass. A comment can continue from one
 * piece to a later one.
 */
class HtmlScanner {
  isInComment = false;
  readonly #urls: Set<string>;

  constructor(urls: Set<string>) {
    this.#urls = urls;
  }

  scan(html: string): void {
    const opening = /<(?:!(?=--)|([a-z][^\s/>]*))/gi;
    for (let at = 0; ;) {
      if (this.isInComment) {
        at = html.indexOf('-->', at);
        if (at < 0) return;
        this.isInComment = false;
      }
      opening.lastIndex = at;
      const found = opening.exec(html);
      if (found === null) return;
      const [, tag] = found;
      this.isInComment = tag === undefined;
      at =
        tag === undefined
          ? opening.lastIndex
          : this.#readAttributes(html, opening.lastIndex, tag.toLowerCase() === 'img');
    }
  }

  /** Returns the position after the tag's last attribute. */
  #readAttributes(html: string, from: number, isImage: boolean): number {
    const attribute = /[\s/]*([^\s/>][^\s/>=]*)(?:\s*=\s*(?:"([^"]*)"?|'([^']*)'?|([^\s>]*)))?/y;
    let at = from;
    let needsSource = isImage;
    attribute.lastIndex = from;
    for (let found = attribute.exec(html); found !== null; found = attribute.exec(html)) {
      at = attribute.lastIndex;
      if (!needsSource || found[1]!.toLowerCase() !== 'src') continue;
      this.#urls.add(
        (found[2] ?? found[3] ?? found[4] ?? '').trim().replaceAll(/&(?:amp|#0*38|#x0*26);/gi, '&'),
      );
      needsSource = false;
    }
    return at;
  }
}
