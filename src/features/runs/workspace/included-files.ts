/**
 * Adds the patterns of `.worktreeinclude` to a run's grants, and names an agent's git-ignored
 * settings that no grant brings along.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeText, EncodingError, SAVE_AS_UTF8 } from '../../../core/kernel/decode-text.ts';
import type { work } from '../contracts/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { entryAt } from '../../../runtime/embedded/paths.ts';
import { presetForAgent } from '../agents/io/presets/preset-table.ts';
import { grantedFiles, ignoredMatching } from './io/environment/granted-files.ts';

const FILE = '.worktreeinclude';
// The limits in the schema of `work.Access`.
const PATTERNS_MAX = 256;
const PATTERN_LENGTH_MAX = 4096;

/**
 * The file is read from the user's working tree, once, so that no change of the run can widen it.
 */
export async function withIncludedFiles(
  access: work.Access | undefined,
  repository: string,
): Promise<Outcome<work.Access | undefined>> {
  const path = join(repository, FILE);
  let text: string;
  try {
    text = entryAt(path) === null ? '' : decodeText(await readFile(path), FILE);
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error;
    return refuse({ kind: 'usage', what: error.what, next: SAVE_AS_UTF8 });
  }
  // Git ignores a trailing space unless it is escaped.
  const lines = text.split(/\r?\n/).map((line) => line.replace(/(?<!\\) +$/, ''));
  const included = lines.filter((line) => line !== '' && !line.startsWith('#'));
  if (included.length > PATTERNS_MAX || included.some((line) => line.length > PATTERN_LENGTH_MAX)) {
    const what = `${FILE} may have ${PATTERNS_MAX} patterns of ${PATTERN_LENGTH_MAX} characters each`;
    return refuse({ kind: 'usage', what, next: 'shorten it' });
  }
  return {
    ok: true,
    value:
      included.length === 0 ? access : { read: [], files: [], services: [], ...access, included },
  };
}

export async function settingsLeftBehindNotes({
  agents,
  access,
  repository,
}: Pick<work.RunSpec, 'agents' | 'access' | 'repository'>): Promise<string[]> {
  const notes: string[] = [];
  for (const { name, localSettings } of new Set(
    agents.flatMap((agent) => presetForAgent(agent) ?? []),
  )) {
    const left: string[] = [];
    for (const path of localSettings.filter((each) => entryAt(join(repository, each)) !== null)) {
      const granted = new Set(await grantedFiles(repository, access));
      if ((await ignoredMatching(repository, path)).some((file) => !granted.has(file))) {
        left.push(path);
      }
    }
    if (left.length === 0) continue;
    const command = `printf '\\n%s' ${left.map((path) => `/${path}`).join(' ')} >> ${FILE}`;
    notes.push(
      `${name} will work without your git-ignored ${left.join(', ')}; to bring that along, run at the top of the repository: ${command}`,
    );
  }
  return notes;
}
