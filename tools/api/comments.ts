/** Reads TSDoc comments. */
import type ts from 'typescript-classic';
import { mentionsDefault } from '../reference/summary.ts';

/**
 * The description of a declaration, followed by those of its parameters that state a default. Empty
 * if it has no comment.
 */
export function descriptionOf(node: ts.Node): string {
  const [text = '', ...tags] = partsOf(node);
  const parameters = tags
    .filter((tag) => tag.startsWith('param') && mentionsDefault(tag))
    .map((tag) => tag.replace(/^param\s+(\S+)\s+(?:- )?/, '`$1`: '));
  return [text, ...parameters].join(' ').trim();
}

export function isInternal(node: ts.Node): boolean {
  const [text = '', ...tags] = partsOf(node);
  return /\bInternal\.\s*$/.test(text) || tags.some((tag) => tag.startsWith('internal'));
}

/** The text before the first tag, then each tag without its `@`. */
function partsOf(node: ts.Node): string[] {
  const leading = node.getSourceFile().text.slice(node.pos, node.getStart());
  const body = [...leading.matchAll(/\/\*\*([^]*?)\*\//g)].at(-1)?.[1] ?? '';
  return body
    .replaceAll(/^[ \t]*\* ?/gm, '')
    .replaceAll(/\{@link (\S+)\}/g, '`$1`')
    .split(/(?:^|\s)@(?=(?:param|returns|throws|example|internal)\b)/);
}
