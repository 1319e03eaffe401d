import { HtmlRenderer, Parser } from 'commonmark';
import { expect, it } from 'vitest';
import { defuseClosing, proseMarkdown } from './markdown-prose.ts';

const html = (message) => new HtmlRenderer().render(new Parser().parse(proseMarkdown(message)));

it("sanitizing an agent's Markdown message preserves paragraphs, lists, bold text and code", () => {
  const message =
    'It returns `List<T>` **now**.\n\n- one\n  - two\n\n```text\na < b\n```\n\n1. Fixed the parser';
  expect(defuseClosing(proseMarkdown(message))).toBe(message);
});

it.each([
  '<img src=x> ![a](b) [a](b) <https://example.invalid> www.example.invalid',
  '@ada, -@ada, _@ada_ and **@ada**',
  'See #7, !7, GH-7 and acme/shop#7',
  '/merge\n  /close\n- /approve\r/label',
  'Title\n===\n# Evidence\n> quote\n---',
  '`` ` `` <b> \\`<b>` `a\n<b>`',
  '- a\n  ```\n<b>\n  ```\n```\n<b> @ada',
  '<!-- skein:end --> `<!-- skein:end -->`',
])('renders %j as inert text', (message) => {
  const outsideCode = html(message).replaceAll(
    /<code[^]*?<\/code>|<\/?(?:p|ul|li|pre|strong)>/g,
    '',
  );
  expect(outsideCode).not.toMatch(/<|@ada|[#!-]7|^\s*\/|:\/\/|www\./m);
  expect(proseMarkdown(message)).not.toContain('<!--');
});

it.each([
  'Fixes ENG-12',
  '`closes #7`',
  '```\nResolves: https://example.invalid/a/b/issues/7\n```',
])('neutralizes the closing keyword in the message %j, so that it closes no ticket', (message) => {
  expect(defuseClosing(proseMarkdown(message))).not.toMatch(/fixes|closes|resolves/i);
});
