/**
 * Summarizes what commits changed, for the prompts of later tasks: their files, and the
 * declarations that were added, changed or removed.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { work } from '../../contracts/index.ts';
import type { WorkTable } from '../../activity-options.ts';
import { findDeclarations, hasDeclarations } from './declarations.ts';
import { type FileVersions, GitObjects } from './git-objects.ts';

const SOURCES_MAX = 500; // further files are listed or counted without their signatures
const FILES_CHARS_MAX = 2_500;
const SIGNATURES_CHARS_MAX = 4_000;
const ENTRY_CHARS = 40; // the overhead of an entry's field names and status

/**
 * Wraps the landing activity so that its result includes a summary of each ready commit, which the
 * task's record then stores.
 */
export function withChangeSummaries(land: WorkTable['work.land']): WorkTable['work.land'] {
  return async (payload, io) => {
    const result = await land(payload, io);
    const commits = result.commits ?? [];
    if (commits.length === 0) return result;
    try {
      const objects = await GitObjects.open(io, payload.repository);
      const changes = await Promise.all(
        (await objects.changes(commits)).map((files) => describeChange(objects, files)),
      );
      return { ...result, changes };
    } catch {
      // The changes are already ready, so do not fail. Without a summary, later tasks are just
      // told which files the attempt changed.
      return result;
    }
  };
}

/**
 * Summarizes one change. Files with changed declarations come first. Files and signatures beyond
 * the size limits are only counted. If `skipSameDeclarations` is set, a modified file whose
 * declarations are unchanged is left out.
 */
export async function describeChange(
  objects: GitObjects,
  all: readonly FileVersions[],
  skipSameDeclarations = false,
): Promise<work.LandedChange> {
  const sources = all.filter(({ path }) => hasDeclarations(path)).slice(0, SOURCES_MAX);
  const texts = await objects.texts(
    sources.flatMap(({ before, after }) => [before ?? [], after ?? []].flat()),
  );
  const signaturesByPath = new Map<string, work.ChangedSignature[]>();
  for (const { path, before, after } of sources) {
    // A side without a regular file counts as empty. A side that could not be read is undefined,
    // and the file gets no signatures.
    const [was, now] = [before, after].map((blob) => (blob === null ? '' : texts.get(blob)));
    if (was !== undefined && now !== undefined) {
      signaturesByPath.set(path, changedSignatures(path, was, now));
    }
    await nextTurn();
  }
  const hasSameDeclarations = ({ path, status }: FileVersions): boolean =>
    status === 'modified' && (!hasDeclarations(path) || signaturesByPath.get(path)?.length === 0);
  const rank = (file: FileVersions): number =>
    (signaturesByPath.get(file.path)?.length ?? 0) > 0 ? 0 : hasSameDeclarations(file) ? 2 : 1;
  const ordered = all
    .filter((file) => !skipSameDeclarations || !hasSameDeclarations(file))
    .toSorted((a, b) => rank(a) - rank(b));
  const files = takeWithinChars(FILES_CHARS_MAX, ordered, ({ path }) => path.length);
  const listed = files.flatMap(({ path }) => signaturesByPath.get(path) ?? []);
  const signatures = takeWithinChars(
    SIGNATURES_CHARS_MAX,
    listed,
    ({ path, signature }) => path.length + signature.length,
  );
  return {
    files: files.map(({ path, status }) => ({ path, status })),
    filesOmitted: ordered.length - files.length,
    signatures,
    signaturesOmitted: [...signaturesByPath.values()].flat().length - signatures.length,
  };
}

function changedSignatures(path: string, before: string, after: string): work.ChangedSignature[] {
  const was = findDeclarations(path, before);
  const now = findDeclarations(path, after);
  const old = new Set(was.map(({ signature }) => signature));
  const current = new Set(now.map(({ signature }) => signature));
  const gone = was.filter(({ signature }) => !current.has(signature));
  const fresh = now.filter(({ signature }) => !old.has(signature));
  const goneNames = new Set(gone.map(({ name }) => name));
  const freshNames = new Set(fresh.map(({ name }) => name));
  return [
    ...fresh.map(({ name, signature }) => ({
      path,
      status: goneNames.has(name) ? ('changed' as const) : ('added' as const),
      signature,
    })),
    ...gone
      .filter(({ name }) => !freshNames.has(name))
      .map(({ signature }) => ({ path, status: 'removed' as const, signature })),
  ];
}

function takeWithinChars<T>(
  chars: number,
  entries: readonly T[],
  entryLength: (entry: T) => number,
): T[] {
  let used = 0;
  return entries.filter((entry) => (used += entryLength(entry) + ENTRY_CHARS) <= chars);
}
