/** Puts text from users, agents and tests into Markdown, so that it stays plain text. */
import { truncate } from '../../../../core/kernel/truncate.ts';

const ESCAPES =
  // oxlint-disable-next-line no-control-regex -- matches terminal escape sequences
  /\u001b(?:\[[0-9;:?]{0,64}[@-~]|\][^\u0007\u001b\n]{0,2048}(?:\u0007|\u001b\\)|\([0B])/g;

/**
 * Escapes text for a Markdown table or list, so that it forms no markup, HTML or link, and mentions
 * no person or issue.
 */
export function escapeMarkdown(text: string): string {
  return (
    oneLine(text)
      .replaceAll('&', '&amp;')
      .replaceAll('<', '&lt;')
      .replaceAll(/[\\|`*[\]~]/g, '\\$&')
      // Underscores inside a word form no emphasis, but those of `__init__.py` do.
      .replaceAll(/(?<![\p{L}\p{N}_])_+/gu, (run) => '\\_'.repeat(run.length))
      .replaceAll(/(?<![\w.+-])@(?=\w)|[#!](?=\d)|:(?=\/\/)/g, '$&&#8203;')
  );
}

/**
 * Wraps text in a code block, where it cannot link, mention a person or close an issue. A
 * zero-width space breaks up `<!--`, so that the text cannot imitate the HTML comments that delimit
 * Skein's part of a description.
 */
export function fenced(whole: string, charsMax: number): string {
  const lines = whole.replaceAll('\t', '    ').split(/\r?\n/);
  const text = truncate(lines.map(oneLine).join('\n').trim(), charsMax, '...').replaceAll(
    '<!--',
    '<\u200B!--',
  );
  const fence = '`'.repeat(
    Math.max(2, ...(text.match(/`+/g) ?? []).map(({ length }) => length)) + 1,
  );
  return `${fence}text\n${text}\n${fence}`;
}

/**
 * Removes terminal escape sequences, and replaces line breaks and other control characters with
 * spaces.
 */
export function oneLine(text: string): string {
  return text.replaceAll(ESCAPES, '').replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]+/gu, ' ');
}
