/**
 * Reads a prepared folder of issues and published patches. It has one folder for each issue:
 *
 *   tree/                 a git repository at the base commit, with its dependencies installed
 *   task.txt              the issue; its first line is the title
 *   check                 optional: one command, passed as --check
 *   patches/NAME.right.diff, patches/NAME.wrong.diff
 *   patches/NAME.wording  optional, empty: upstream's tests refuse that wrong patch only for a name or a wording
 *   requirements/         optional: complete.diff, incomplete.diff, and removed.txt with a pattern for what that one lacks
 *   reproduction.diff     optional: what a model left in the tree for Skein's prompt; by default the one in recordings/
 *   reproduction.prompt   optional: the replay fails unless this is the prompt that Skein gives
 *   feature               optional, empty: the issue asks for a feature
 *   held-out              optional, empty: the issue is not used to choose signals or thresholds
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Our models' replies, in one folder for each issue. */
export const RECORDINGS: string = join(import.meta.dirname, 'recordings');

export interface Patch {
  readonly name: string;
  readonly path: string;
  readonly isRight: boolean;
  readonly differsOnlyInWording?: boolean;
}

export interface Issue {
  readonly id: string;
  readonly folder: string;
  readonly text: string;
  readonly check: string | null;
  /** The path of the recorded reproduction. */
  readonly reproduction: string | null;
  readonly isHeldOut: boolean;
  readonly isFeature: boolean;
  /**
   * Matches the text of the requirement that `requirements/incomplete.diff` lacks. Null without
   * that folder.
   */
  readonly removed: RegExp | null;
  /**
   * Ordered by the hash of their content, so that neither their source nor their truth decides a
   * tie.
   */
  readonly patches: readonly Patch[];
}

export function readPatchSet(set: string): Issue[] {
  const ids = readdirSync(set).filter((id) => existsSync(join(set, id, 'task.txt')));
  return ids.toSorted().map((id) => {
    const folder = join(set, id);
    const read = (name: string): string => readFileSync(join(folder, name), 'utf8').trim();
    const hash = ({ path }: Patch): string =>
      createHash('sha256').update(readFileSync(path)).digest('hex');
    const has = (name: string): boolean => existsSync(join(folder, name));
    const patches = (has('patches') ? readdirSync(join(folder, 'patches')) : []).flatMap((file) => {
      const [, name, truth] = /^(.+)\.(right|wrong)\.diff$/.exec(file) ?? [];
      if (name === undefined) return [];
      const differsOnlyInWording = has(`patches/${name}.wording`);
      return {
        name: `${name}.${truth}`,
        path: join(folder, 'patches', file),
        isRight: truth === 'right',
        differsOnlyInWording,
      };
    });
    return {
      id,
      folder,
      text: read('task.txt'),
      check: has('check') ? read('check') : null,
      reproduction:
        [folder, join(RECORDINGS, id)]
          .map((top) => join(top, 'reproduction.diff'))
          .find(existsSync) ?? null,
      isHeldOut: has('held-out'),
      isFeature: has('feature'),
      removed: has('requirements') ? new RegExp(read('requirements/removed.txt'), 'i') : null,
      patches: patches.toSorted((a, b) => hash(a).localeCompare(hash(b))),
    };
  });
}
