/**
 * Puts an agent's message into Markdown as prose. Paragraphs, lists, bold text and code keep their
 * form. Nothing else does, so the message forms no HTML, image, link or heading, mentions nobody,
 * closes no ticket and runs no quick action.
 */
import { escapeMarkdown, fenced, oneLine } from './markdown-text.ts';

const CODE_BLOCK = /^[ \t]*(`{3,}|~{3,})[^`\n]*\n([^]*?)\n[ \t]*\1[ \t]*$/m;
const CODE_SPAN = /((?<!`)`[^`]+`(?!`))/;
/**
 * The first letter of a closing keyword before a reference. Trackers and squash merges read the raw
 * text, code included.
 */
const CLOSING =
  /\b(?=(?:clos|fix|resolv|implement|complet|reopen)\w*[\s:*`]+(?:issues?\s+)?\S{0,200}(?:[#!-]|issues\/|items\/)\d)\w/gi;

export function proseMarkdown(message: string): string {
  // Splitting yields text, a fence and its code in turn.
  const parts = message.replaceAll('\r\n', '\n').split(CODE_BLOCK);
  const blocks = parts.map((part, at) => {
    if (at % 3 === 0) return part.split('\n').map(proseLine).join('\n').trim();
    return at % 3 === 1 ? '' : fenced(part, Infinity);
  });
  return blocks.filter((block) => block !== '').join('\n\n');
}

/** Breaks up phrases such as `Fixes ENG-12` with a zero-width space. */
export function defuseClosing(markdown: string): string {
  return markdown.replaceAll(CLOSING, '$&\u200B');
}

/** Like `proseMarkdown`, for text that has to stay on one line. */
export function inlineProse(text: string): string {
  const parts = oneLine(text).trim().split(CODE_SPAN);
  return parts
    .map((part, at) => (at % 2 === 0 ? plainText(part) : part.replaceAll('<!--', '<\u200B!--')))
    .join('')
    .replace(/^[/#>=:+-]/, '&#8203;$&');
}

function proseLine(line: string): string {
  const heading = /^#{1,6} +(\S.*)/.exec(line)?.[1];
  if (heading !== undefined) return `\n**${inlineProse(heading.replaceAll('**', ''))}**\n`;
  const marker = /^ *(?:[-*+]|\d{1,3}[.)]) /.exec(line)?.[0] ?? '';
  return marker + inlineProse(line.slice(marker.length));
}

function plainText(text: string): string {
  return escapeMarkdown(text)
    .replaceAll(/@(?!&#8203;)|\bGH-(?=\d)|www(?=\.)/gi, '$&&#8203;')
    .replaceAll('$', '\\$')
    .replaceAll(/\\\*\\\*(\w[^\\]*)\\\*\\\*/g, '**$1**');
}
