/**
 * Builds the repository context (`Briefing`) in the prompt of Skein's own model agent. It has two
 * parts. The `prefix` comes before the task. It holds the repository map, which lists files with
 * their main symbols, and the repository's skills (`SKILL.md` instruction files). It is made from
 * the run's base commit, so it is identical for every task, machine and session, and a model server
 * can cache it. The `delta` follows the task, and describes what became ready since that commit.
 */
import type { work } from '../../contracts/index.ts';
import { resolveContextSettings, parseModelArgv } from '../io/model/model-config.ts';
import type { Briefing } from '../io/activity-dependencies.ts';
import { changeLines } from '../io/results-text.ts';
import { direct } from '../../../../runtime/embedded/index.ts';
import { GitObjects, isCredentialFile } from './git-objects.ts';
import { describeChange } from './ready-changes.ts';
import { repositoryMap } from './repository-map.ts';
import { skillsText } from './skills-text.ts';

const EMPTY_BRIEFING: Briefing = { prefix: '', delta: '' };

/**
 * Returns a function that builds an attempt's briefing, and caches the prefixes. In its payload,
 * `commits.run` is the run's base commit and `commits.attempt` is the commit that the attempt
 * starts from. `mask` hides the secrets that the run passes to its programs.
 */
export function briefings(
  mask: (text: string) => string,
): (payload: work.AgentPayload) => Promise<Briefing> {
  const prefixes = new Map<string, Promise<string>>();
  return async ({ agent, commits, repository }) => {
    const model = parseModelArgv(agent.argv);
    if (commits === undefined || model === null) return EMPTY_BRIEFING;
    // `map` is the size of the repository map in characters, and `share` says whether tasks share
    // one prefix.
    const { map, share } = resolveContextSettings(model);
    const objects = await GitObjects.open({ exec: direct }, repository);
    // Without a shared prefix, the overview of the attempt's own commit goes into the delta. This
    // also applies on a remote worker that lacks the run's base commit, because the branch was
    // moved to a history without that commit.
    if (!share || !(await objects.hasCommit(commits.run))) {
      return { prefix: '', delta: mask(await repositoryOverview(objects, commits.attempt, map)) };
    }
    const key = `${commits.run} ${map}`;
    if (!prefixes.has(key)) prefixes.set(key, repositoryOverview(objects, commits.run, map));
    const prefix = await prefixes.get(key)!.catch((error: unknown) => {
      prefixes.delete(key);
      throw error;
    });
    return {
      prefix: mask(prefix),
      delta: map === 0 ? '' : mask(await changesSince(objects, commits)),
    };
  };
}

/** Returns the repository map and the skills of a commit. */
export async function repositoryOverview(
  objects: GitObjects,
  commit: string,
  mapChars: number,
): Promise<string> {
  const files = await objects.files(commit);
  const parts = [
    mapChars === 0 ? '' : await repositoryMap(objects, files, mapChars),
    await skillsText(objects, files),
  ];
  return parts.filter((part) => part !== '').join('\n\n');
}

/**
 * Describes the changes that outdate the map: added and removed files, and changed declarations.
 */
async function changesSince(
  objects: GitObjects,
  { run, attempt }: NonNullable<work.AgentPayload['commits']>,
): Promise<string> {
  if (run === attempt) return '';
  const [versions = []] = await objects.changes([attempt], run);
  const shown = versions.filter(({ path }) => !isCredentialFile(path));
  const lines = changeLines(await describeChange(objects, shown, true));
  return lines.length === 0
    ? ''
    : ['Changes that have landed since the repository map was made:', ...lines].join('\n');
}
