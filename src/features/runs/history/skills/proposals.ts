/**
 * Manages proposed skills: instruction files for agents, generated from failures that recur in a
 * repository's runs. Each is a file `.skein/skills/<state>/<name>/SKILL.md`, which is written once
 * and may then be edited by the user. Accepting or rejecting it moves it to the directory of that
 * state. Only `acceptSkill` writes into the repository.
 */
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rename, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { decodeText, EncodingError, SAVE_AS_UTF8 } from '../../../../core/kernel/decode-text.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import { direct } from '../../../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../../../runtime/embedded/places.ts';
import { writeAtomic } from '../../../../runtime/embedded/atomic-file.ts';
import { findExamples, type LessonSite, readLessons } from './lessons.ts';
import { parseSkill, SKILL_NAME, skillName, skillText } from './skill-file.ts';

const STATES = ['proposed', 'accepted', 'rejected'] as const;
const TASKS_MIN = 2;
export const SKILLS_DIRECTORY = '.agents/skills';

export interface Skill {
  readonly name: string;
  readonly state: (typeof STATES)[number];
  /** The normalised failure message, or null once the runs that had it have expired. */
  readonly failure: string | null;
  /**
   * The number of tasks in which the failure occurred. `fixed` is how many of them became ready
   * later.
   */
  readonly tasks: number;
  readonly fixed: number;
  readonly runs: readonly string[];
  readonly path: string;
}

export interface SkillList {
  /** Proposals come first, and within each state the most frequent. */
  readonly skills: readonly Skill[];
  readonly unreadable: readonly string[];
}

export function skillSite(repository: string): LessonSite {
  return { io: { exec: direct }, repository, places: repositoryPlaces(repository) };
}

/** Writes any new proposals, and lists all skills. */
export function listSkills(site: LessonSite): Promise<Outcome<SkillList>> {
  return withFileErrors(async () => {
    const { items, unreadable } = await readLessons(site);
    const byName = Map.groupBy(items, ({ kind }) => skillName(kind));
    for (const [name, lessons] of byName) {
      if (
        lessons.length < TASKS_MIN ||
        STATES.some((state) => existsSync(skillPath(site, state, name)))
      ) {
        continue;
      }
      const examples = await findExamples(site, lessons);
      if (examples.length === 0) continue;
      await mkdir(dirname(skillPath(site, 'proposed', name)), { recursive: true, mode: 0o700 });
      await writeAtomic(skillPath(site, 'proposed', name), skillText(lessons[0]!.kind, examples));
    }
    const lists = STATES.map(async (state) => {
      const names = await readdir(join(site.places.home, 'skills', state)).catch(
        () => [] as string[],
      );
      const found = names.filter(
        (name) => SKILL_NAME.test(name) && existsSync(skillPath(site, state, name)),
      );
      return found
        .map((name): Skill => {
          const lessons = byName.get(name) ?? [];
          const fixed = lessons.filter(({ fix }) => fix !== null).length;
          const runs = [...new Set(lessons.map(({ run }) => run))];
          return {
            name,
            state,
            failure: lessons[0]?.kind ?? null,
            tasks: lessons.length,
            fixed,
            runs,
            path: skillPath(site, state, name),
          };
        })
        .toSorted((a, b) => b.tasks - a.tasks || (a.name < b.name ? -1 : 1));
    });
    return { ok: true, value: { skills: (await Promise.all(lists)).flat(), unreadable } };
  });
}

/** Returns the text of the skill's file, without a byte order mark. */
export function readSkill({ path }: Skill): Promise<Outcome<string>> {
  return withFileErrors(async () => {
    try {
      return { ok: true, value: decodeText(await readFile(path), path) };
    } catch (error) {
      if (!(error instanceof EncodingError)) throw error;
      return refuse({ kind: 'missing', what: error.what, next: SAVE_AS_UTF8 });
    }
  });
}

/**
 * Copies the skill to `<directory>/<name>/SKILL.md`, and returns that path. Never overwrites a file
 * that differs.
 */
export async function acceptSkill(
  site: LessonSite,
  skill: Skill,
  directory: string,
): Promise<Outcome<string>> {
  const text = await readSkill(skill);
  if (!text.ok) return text;
  const parsed = parseSkill(skill.name, text.value);
  if ('problem' in parsed) {
    return refuse({
      kind: 'missing',
      what: `${skill.path} is not a valid skill: ${parsed.problem}`,

      next: 'correct it, or delete it to get a new proposal',
    });
  }
  const target = resolve(site.repository, directory, skill.name, 'SKILL.md');
  return withFileErrors(async () => {
    await mkdir(dirname(target), { recursive: true });
    if (!existsSync(target)) {
      await writeFile(target, text.value, { flag: 'wx' });
    } else if ((await readFile(target, 'utf8')) !== text.value) {
      return refuse({
        kind: 'refused',
        what: `${target} already exists with other content`,

        next: 'remove it, or choose another place with --dir',
      });
    }
    await move(site, skill, 'accepted');
    return { ok: true, value: target };
  });
}

/** Rejects a skill, so that it is not proposed again. A copy in the repository is not removed. */
export function rejectSkill(site: LessonSite, skill: Skill): Promise<Outcome<null>> {
  return withFileErrors(async () => {
    await move(site, skill, 'rejected');
    return { ok: true, value: null };
  });
}

async function move(site: LessonSite, { name, path }: Skill, state: Skill['state']): Promise<void> {
  await mkdir(dirname(skillPath(site, state, name)), { recursive: true, mode: 0o700 });
  await rename(path, skillPath(site, state, name));
  await rmdir(dirname(path)).catch(() => {}); // fails harmlessly if an editor left a file in it
}

function skillPath({ places }: LessonSite, state: Skill['state'], name: string): string {
  return join(places.home, 'skills', state, name, 'SKILL.md');
}

async function withFileErrors<T>(act: () => Promise<Outcome<T>>): Promise<Outcome<T>> {
  try {
    return await act();
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (typeof code !== 'string') throw error;
    return refuse({
      kind: 'missing',
      what: `the skills cannot be read or written: ${message}`,
      next: 'fix the cause, then repeat the command',
    });
  }
}
