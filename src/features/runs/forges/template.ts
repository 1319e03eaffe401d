/**
 * Decides where Skein's text goes in a repository's pull request template. The rest of the template
 * is left for people.
 */

/**
 * Comments, fenced code and code spans. A comment or fence that is never closed extends to the end.
 */
const NOT_PROSE = /<!--[^]*?(?:-->|(?![^]))|^ *(`{3,}|~{3,})[^]*?(?:^ *\1|(?![^]))|`[^`\n]+`/gm;
const SUMMARY_HEADING =
  /^#{1,6} +[^\p{L}\n]*(?:(?:pr|mr|pull request|change) )?(?:summary|description|describe|overview|(?:proposed )?changes|what(?:'s changed| changed| does| this)|what[^\p{L}\n]*$).*/imu;
const SECTION_END = /^(?:#{1,6} |<details|\n-{3,} *$)/m;
const CLOSING_REFERENCE = /(?<=\b(?:clos|fix|resolv|implement)(?:e|es|ed|s|ing)?:? {1,9})#\d+/gi;

/**
 * Splits a template at the place for Skein's text: the end of the section that asks for a summary,
 * or else the very start. An example such as `Fixes #123` becomes code, because merging the pull
 * request would otherwise close that issue.
 */
export function splitTemplate(template: string): readonly [before: string, after: string] {
  const original = masked(template);
  const text = template.replace(CLOSING_REFERENCE, (reference, at: number) =>
    original[at] === '#' ? `\`${reference}\`` : reference,
  );
  const prose = masked(`${text}\n\n# `);
  const heading = SUMMARY_HEADING.exec(prose);
  const start = heading === null ? prose.length : heading.index + heading[0].length;
  const length = prose.slice(start).search(SECTION_END);
  return length < 0
    ? ['', text]
    : [text.slice(0, start + length).trim(), text.slice(start + length).trim()];
}

/** Removes the first line of `text` if it repeats the last heading of `before`. */
export function withoutRepeatedHeading(text: string, before: string): string {
  const [line, title] = /^#+ (.*)\n+/.exec(text) ?? [];
  const previous = [...masked(before).matchAll(/^#+ (.*)/gm)].at(-1)?.[1];
  return line !== undefined && title!.toLowerCase() === previous?.trim().toLowerCase()
    ? text.slice(line.length)
    : text;
}

/** Blanks out everything but prose, and keeps all positions. */
function masked(markdown: string): string {
  return markdown.replace(NOT_PROSE, (found) => '\0'.repeat(found.length));
}
