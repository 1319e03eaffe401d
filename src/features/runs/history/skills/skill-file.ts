/**
 * Writes and validates `SKILL.md` files in the Agent Skills format
 * (https://agentskills.io/specification). Pure.
 */
import { parse } from 'yaml';
import { errorMessage } from '../../../../core/kernel/errors.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import type { Lesson } from './lessons.ts';

export const SKILL_NAME: RegExp = /^(?=.{1,64}$)[a-z0-9]+(?:-[a-z0-9]+)*$/;
const DESCRIPTION_MAX = 1024;
const SLUG_MAX = 40;

/**
 * Derives a skill's name from a kind of failure. The name is stable, so that an accepted or
 * rejected proposal is recognised later.
 */
export function skillName(kind: string): string {
  const words =
    kind
      .replaceAll(/<\w+>/g, ' ')
      .toLowerCase()
      .match(/[a-z0-9]+/g) ?? [];
  let length = 0;
  return [
    'avoid',
    ...words.filter((word) => (length += word.length + 1) <= SLUG_MAX),
    sha256Hex(kind).slice(0, 6),
  ].join('-');
}

export function skillText(
  kind: string,
  examples: readonly { readonly lesson: Lesson; readonly diff: string }[],
): string {
  // Some agents reject angle brackets in a description.
  const failure = kind
    .replaceAll(/<(\w+)>/g, (_, word: string) => word.toUpperCase())
    .replaceAll(/[<>\p{Cc}]/gu, ' ');
  const description = `How to avoid a failure that recurs in this repository: ${failure}. Use it before you finish a change, or when a check reports this.`;
  const sections = examples.map(({ lesson, diff }) =>
    [
      `## Example: ${lesson.title.replaceAll(/\s+/g, ' ')}`,
      'The change was rejected with:',
      fenced('text', lesson.message),
      'It landed after this correction:',
      fenced('diff', diff),
    ].join('\n\n'),
  );
  const head = `---\nname: ${skillName(kind)}\ndescription: ${JSON.stringify(description)}\n---`;
  const advice =
    'Several changes to this repository were rejected for the same reason. Check whether yours needs the same correction.';
  return `${[head, advice, ...sections].join('\n\n')}\n`;
}

/**
 * Returns the description of a valid skill, or the problem that would keep an agent from loading
 * it.
 */
export function parseSkill(
  name: string,
  text: string,
): { readonly description: string } | { readonly problem: string } {
  const [, yaml] = /^---[ \t]*\r?\n([^]*?)\r?\n---[ \t]*(?:\r?\n|$)/.exec(text) ?? [];
  if (yaml === undefined) {
    return { problem: 'it must start with YAML front matter between two --- lines' };
  }
  let fields: { readonly name?: unknown; readonly description?: unknown };
  try {
    fields =
      (parse(yaml, { prettyErrors: false, logLevel: 'error' }) as typeof fields | null) ?? {};
  } catch (error) {
    return { problem: `its front matter is not valid YAML: ${errorMessage(error)}` };
  }
  if (fields.name !== name) {
    return { problem: `its name must stay ${name}, the name of its directory` };
  }
  const { description } = fields;
  if (
    typeof description !== 'string' ||
    description.trim() === '' ||
    description.length > DESCRIPTION_MAX
  ) {
    return { problem: `it needs a description of 1 to ${DESCRIPTION_MAX} characters` };
  }
  return { description: description.trim() };
}

function fenced(language: string, text: string): string {
  const fence = '`'.repeat(
    (text.match(/`+/g) ?? []).reduce((longest, run) => Math.max(longest, run.length), 2) + 1,
  );
  return `${fence}${language}\n${text}\n${fence}`;
}
