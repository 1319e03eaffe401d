/**
 * Reads from git the versions of the files that two changes and their resolution touch, and finds
 * the work that it loses.
 */
import type { work } from '../../contracts/index.ts';
import type { PureThread } from '../../../../runtime/embedded/index.ts';
import type { ChangedFile, FileVersion, TreeEditor } from '../../checks/io/index.ts';
import { isHandWritten } from '../../verdict/core/screening/hand-written.ts';
import type { AppliedChange } from './apply-change.ts';
import type { FileVersions, Version } from './lost-work.ts';
import type { Side } from './side-diff.ts';

/** The four versions are commits or trees. */
export interface Resolution extends Readonly<Record<Version, string>> {
  /** What the agent was given. */
  readonly given: AppliedChange;
  /** The newest commit that `base` and `other` share. */
  readonly fork: string;
  readonly keeps: (path: string) => readonly Side[];
  readonly answers: work.Answers | undefined;
}

/**
 * Beyond this many, the files that only the other side changed are not searched for code that it
 * has moved.
 */
const BYSTANDERS_MAX = 300;
const HEAD_CHARS = 8192;

export async function compareResolution(
  trees: TreeEditor,
  pure: Pick<PureThread, 'run'>,
  { given, keeps, fork, answers, ...versions }: Resolution,
): Promise<work.LostWork[]> {
  const byPath = async (from: string, to: string): Promise<Map<string, ChangedFile>> =>
    new Map((await trees.changes(from, to)).map((file) => [file.path, file]));
  const changes = {
    own: await byPath(versions.base, versions.own),
    other: await byPath(versions.base, versions.other),
    result: await byPath(versions.base, versions.result),
  };
  const inFork =
    fork === versions.base ? new Map<string, ChangedFile>() : await byPath(versions.base, fork);

  // Git's merge of any other file stands, unless one side moved it away.
  const edited = new Set([
    ...given.conflicts,
    ...(await byPath(given.tree, versions.result)).keys(),
  ]);
  const isMovedAway = (path: string): boolean =>
    changes.own.has(path) && changes.other.has(path) && changes.result.get(path)?.after === null;
  const bystanders = changes.other.size > BYSTANDERS_MAX ? [] : changes.other.keys();
  const files = [...new Set([...edited, ...changes.own.keys(), ...bystanders])].map((path) => {
    const base =
      (changes.own.get(path) ?? changes.other.get(path) ?? changes.result.get(path))?.before ??
      null;
    const version = (name: keyof typeof changes): FileVersion | null =>
      changes[name].has(path) ? changes[name].get(path)!.after : base;
    return { path, base, own: version('own'), other: version('other'), result: version('result') };
  });
  await trees.load(
    files.flatMap(({ path, base, own, other, result }) => [
      base,
      own,
      other,
      result,
      inFork.get(path)?.after,
    ]),
  );

  const merged = files.map(({ path, base, own, other, result }): FileVersions => {
    const texts = {
      base: asText(trees, base),
      own: asText(trees, own),
      other: asText(trees, other),
      result: asText(trees, result),
    };
    const isRewritten =
      changes.own.has(path) &&
      result !== null &&
      result.sha !== own?.sha &&
      result.sha !== other?.sha;
    const isRegenerated = isRewritten && !isHandWritten(path, texts.result!.slice(0, HEAD_CHARS));
    const isCompared = (edited.has(path) || isMovedAway(path)) && !isRegenerated;
    const forked = inFork.has(path) && { fork: asText(trees, inFork.get(path)!.after) };
    return { path, ...texts, ...forked, keeps: isCompared ? keeps(path) : [] };
  });
  if (merged.every((file) => file.keeps.length === 0)) return [];
  return (await pure.run('accountForHunks', { files: merged, answers })) as work.LostWork[];
}

/** What has no lines is described by one. */
function asText(trees: TreeEditor, version: FileVersion | null): string | null {
  if (version === null) return null;
  const text = trees.text(version);
  const lines =
    text === null || text.includes('\0')
      ? `(content ${version.sha})`
      : text.trim() === ''
        ? '(empty file)'
        : text;
  return version.mode === '100755' ? `${lines}\n(executable)` : lines;
}
