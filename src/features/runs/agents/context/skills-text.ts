/**
 * Formats the repository's committed skills (`SKILL.md` instruction files) for an agent's prompt.
 * Skills are included in full while they fit, then only by description, and the rest are counted.
 */
import { truncateAfter } from '../../../../core/kernel/truncate.ts';
import { quotedPath } from '../io/results-text.ts';
import type { GitObjects, TreeFile } from './git-objects.ts';

const SKILL = /^\.(?:agents|claude|github)\/skills\/([^/]+)\/SKILL\.md$/;
const WHOLE_CHARS_MAX = 8_000;
const SKILLS_CHARS_MAX = 12_000;
const DESCRIPTION_CHARS_MAX = 300;

export async function skillsText(objects: GitObjects, files: readonly TreeFile[]): Promise<string> {
  const found = files.filter(({ path, blob }) => blob !== null && SKILL.test(path));
  // Projects keep a copy of the same skill for each agent program, so use only the first of each
  // name.
  const skills = [...Map.groupBy(found, ({ path }) => SKILL.exec(path)![1]).values()].map(
    ([first]) => first!,
  );
  if (skills.length === 0) return '';
  const texts = await objects.texts(skills.map(({ blob }) => blob!));
  const parts: string[] = [];
  let fullTextChars = 0;
  let totalChars = 0;
  for (const { path, blob } of skills) {
    const text = texts.get(blob!)?.replaceAll('\r\n', '\n').trim();
    const fits = text !== undefined && fullTextChars + text.length <= WHOLE_CHARS_MAX;
    const part = fits
      ? `Skill ${quotedPath(path)}:\n${text}`
      : `Skill ${quotedPath(path)} (read the file when it applies): ${skillDescription(text ?? '')}`;
    if (fits) fullTextChars += text.length;
    if ((totalChars += part.length) > SKILLS_CHARS_MAX) break;
    parts.push(part);
  }
  const more =
    skills.length > parts.length ? [`[${skills.length - parts.length} more skills omitted]`] : [];
  return [
    'Skills of this repository. Follow those that apply to the task.',
    ...parts,
    ...more,
  ].join('\n\n');
}

/** Returns the `description` in the front matter, which may continue on indented lines. */
function skillDescription(text: string): string {
  const value = /^description:[ \t]*[>|]?[-+]?(.*(?:\n[ \t]+.*)*)/m.exec(text)?.[1] ?? '';
  const line = value.replaceAll(/\s+/g, ' ').trim();
  return truncateAfter(line, DESCRIPTION_CHARS_MAX);
}
