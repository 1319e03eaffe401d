/**
 * Tokenizes source code for syntax highlighting. The grammars are large, so this module is a
 * separate chunk that loads on demand.
 */
import { common, createLowlight } from 'lowlight';

export interface Token {
  readonly text: string;
  /** A CSS class. */
  readonly kind?: string;
}

/** Some grammars take quadratic time on minified code. */
const LINE_CHARS_MAX = 2000;
const lowlight = createLowlight(common);
lowlight.registerAlias({
  xml: ['vue', 'svelte', 'htm'],
  python: ['pyi'],
  json: ['jsonl', 'json5'],
});

/** The tokens of each line. Returns null for an unknown language or minified code. */
export function tokenize(language: string, lines: readonly string[]): Token[][] | null {
  if (!lowlight.registered(language) || lines.some(({ length }) => length > LINE_CHARS_MAX)) {
    return null;
  }
  const { children } = lowlight.highlight(language, lines.join('\n'));
  const tokens: Token[][] = [[]];
  const stack = children
    .toReversed()
    .map((node) => ({ node, kind: undefined as string | undefined }));
  while (stack.length > 0) {
    const { node, kind } = stack.pop()!;
    if (node.type === 'element') {
      for (const child of node.children.toReversed()) {
        stack.push({ node: child, kind: (node.properties['className'] as string[])[0] });
      }
    }
    if (node.type !== 'text') continue;
    for (const [i, text] of node.value.split('\n').entries()) {
      if (i > 0) tokens.push([]);
      tokens.at(-1)!.push({ text, kind });
    }
  }
  // A reviewer must see the exact text, so reject tokens that do not reproduce the lines or that
  // split a surrogate pair.
  if (tokens.length !== lines.length || tokens.flat().some(({ text }) => /\p{Cs}/u.test(text))) {
    return null;
  }
  return lines.every((line, i) => tokens[i]!.map(({ text }) => text).join('') === line)
    ? tokens
    : null;
}
