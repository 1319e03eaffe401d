/**
 * Collects a reproduction from its author's workspace, and validates it. Git writes the objects to
 * a directory of the attempt instead of the repository, where the fixing agent could read them.
 */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import type { ActivityFunction, ActivityIo, Places } from '../../../../runtime/embedded/index.ts';
import { REPRODUCTION_MANIFEST } from '../../agents/io/reproduction-prompt.ts';
import type { Checks } from '../../checks/io/index.ts';
import { listTreeFiles, withdrawCheckout } from '../../workspace/io/index.ts';
import { readCommit } from '../../workspace/io/repository/commits.ts';
import { runtimeGit } from '../../workspace/io/repository/compose.ts';
import {
  git,
  gitOk,
  type GitOptions,
  makeGitDirectory,
  repositoryAt,
} from '../../workspace/io/repository/git.ts';
import { changedFolders, collectTree, diffTrees } from '../../workspace/io/repository/take.ts';
import { readAttemptNumber } from '../../workspace/io/repository/workspace.ts';
import { isTestFile } from '../core/screening/file-roles.ts';
import { describeCorrection } from './describe-correction.ts';
import { detachWorkspace } from './hide-changes.ts';
import { NO_MANIFEST, parseManifest } from './manifest.ts';
import {
  readReproductionFiles,
  type ReproductionFile,
  storeReproductionFiles,
  writeReproductionFiles,
} from './reproduction-files.ts';
import { readBaseline, validateReproduction } from './run-reproduction.ts';

const FILES_MAX = 200;
const BYTES_MAX = 4 * 1024 * 1024;

/** The variant of `work.take` for a payload with `reproductionBy`. */
export async function takeReproduction(
  places: Places,
  payload: work.TakePayload,
  io: ActivityIo,
): Promise<work.TakeResult | null> {
  const attemptDir = dirname(payload.workspace);
  if (!existsSync(attemptDir) || readAttemptNumber(attemptDir) > payload.fence) return null;

  withdrawCheckout(payload.workspace);
  const privateGit = join(attemptDir, 'reproduction.git');
  makeGitDirectory(privateGit, await repositoryAt(io, payload.repository), {
    head: payload.base,
    bare: true,
  });
  const options = {
    ...(await runtimeGit(io, places, payload)),
    objects: join(privateGit, 'objects'),
  };
  const baseTree = (await readCommit(io, payload.base, options)).tree;

  const exists = (path: string): boolean => existsSync(join(payload.workspace, path));
  const collect = { ...payload, baseTree, objects: options.objects };
  const withManifest = await collectTree(io, places, {
    ...collect,
    unignored: REPRODUCTION_MANIFEST,
    takes: (path) => path === REPRODUCTION_MANIFEST,
  });
  const manifest = parseManifest(
    await readFile(io, options, withManifest.tree, REPRODUCTION_MANIFEST),
  );
  const reviewed =
    payload.reviewed === undefined
      ? []
      : [baseTree, (await readCommit(io, payload.reviewed, options)).tree];
  const existing = await Promise.all(reviewed.map((tree) => listTreeFiles(io, options, tree)));
  const takes = (path: string): boolean =>
    isTestFile(path) && exists(path) && !existing.some((paths) => paths.has(path));
  const tests = await collectTree(io, places, { ...collect, takes });
  const { files, diff } = await diffTrees(io, options, baseTree, tests.tree);
  const taken = {
    commit: payload.base,
    tree: baseTree,
    files: files.slice(0, FILES_MAX),
    filesTotal: files.length,
    folders: changedFolders(files),
    patch: await io.blobs.put(diff ?? ''),
  };

  const author = payload.reproductionBy!;
  const isValid = typeof manifest !== 'string';
  const { nothing, ...described } = isValid ? manifest : NO_MANIFEST;
  const { requirements } = described;
  const isUntestable = requirements?.every(({ tests: names }) => names.length === 0) === true;
  if (files.length === 0 && (nothing !== null || isUntestable)) {
    const missing = `there is nothing to reproduce: ${nothing ?? 'no test is possible'}`;
    return {
      ...taken,
      violations: [],
      noReproduction: { author, missing, ...(requirements && { requirements }) },
    };
  }

  if (files.length === 0) {
    const others = tests.left.filter((path) => path !== REPRODUCTION_MANIFEST);
    const detail = `${others[0]} is not a test file: put the tests in a test folder, or in a file with "test" in its name`;
    return {
      ...taken,
      violations: [
        ...tests.violations,
        ...(others.length === 0 ? [] : [{ rule: 'not-reproduced', detail } as const]),
      ],
    };
  }
  if (files.length > FILES_MAX || diff === null || diff.length > BYTES_MAX) {
    const detail = `a reproduction may have at most ${FILES_MAX} files and ${BYTES_MAX / 1024 / 1024} MiB`;
    return { ...taken, violations: [{ rule: 'too-large', detail }] };
  }

  const stored = await storeReproductionFiles(
    io.blobs,
    await readFiles(io, options, tests.tree, files),
  );
  return {
    ...taken,
    violations: [
      ...tests.violations,
      ...(isValid ? [] : [{ rule: 'not-reproduced', detail: manifest } as const]),
    ],
    reproduction: { author, ...stored, ...described },
  };
}

/**
 * Wraps `work.workspace`, so that a reproduction attempt starts from the tests of the attempt
 * before it.
 */
export function withDraft(
  prepare: ActivityFunction<work.WorkspacePayload, work.WorkspaceResult>,
): ActivityFunction<work.WorkspacePayload, work.WorkspaceResult> {
  return async (payload, io) => {
    const workspace = await prepare(payload, io);
    if (payload.isCorrection) await detachWorkspace(io, workspace.path, payload.base);
    if (payload.draft === undefined) return workspace;
    await writeReproductionFiles(
      workspace.path,
      await readReproductionFiles(io.blobs, payload.draft),
    );
    const { command, expect, requirements } = payload.draft;
    if ((command ?? expect ?? requirements) !== undefined) {
      await writeFile(
        join(workspace.path, REPRODUCTION_MANIFEST),
        `${JSON.stringify({ command, expect, requirements })}\n`,
      );
    }
    return { ...workspace, applied: true };
  };
}

/** The variant of `work.vet` for a payload with `reproduction`. */
export async function vetReproduction(
  checks: Checks,
  payload: work.VetPayload,
  io: ActivityIo,
): Promise<work.VetResult> {
  const started = performance.now();
  const baseline = await readBaseline(io, payload.baseline, payload.checks);
  const site = { checks, target: payload, baseline, unstable: payload.unstable, io };
  const validated = await validateReproduction(
    site,
    payload.reproduction!,
    payload.reproduction!.expect,
  );
  const result = {
    closed: [],
    more: 0,
    testFiles: payload.paths.length,
    durationMs: Math.round(performance.now() - started),
  };
  if (!validated.ok) {
    return {
      ...result,
      violations: [{ rule: 'not-reproduced', detail: validated.why.split('\n')[0]! }],
      failure: validated.why,
    };
  }

  const { corrects } = payload;
  const passed = { ...result, violations: [], failure: '' };
  if (corrects === undefined) return { ...passed, reproduction: validated.reproduction };

  // The list stays as it was written before any change was seen.
  const { requirements: _edited, ...corrected } = validated.reproduction;
  const { requirements } = corrects.original;
  const correction = await describeCorrection(io.blobs, corrects, corrected);
  return {
    ...passed,
    reproduction: { ...corrected, ...(requirements && { requirements }), correction },
  };
}

/** Reads the regular files among `changed`. A link could point anywhere, so it is left out. */
async function readFiles(
  io: ActivityIo,
  options: GitOptions,
  tree: string,
  changed: readonly work.FileChange[],
): Promise<ReproductionFile[]> {
  const listing = await gitOk(
    io,
    ['ls-tree', '-z', tree, '--', ...changed.map(({ path }) => path)],
    options,
  );
  const files: ReproductionFile[] = [];
  for (const row of listing.split('\0')) {
    const mode = row.slice(0, 6);
    const path = row.slice(row.indexOf('\t') + 1);
    if (mode === '100644' || mode === '100755') {
      files.push({ path, mode, content: (await readFile(io, options, tree, path))! });
    }
  }
  return files;
}

async function readFile(
  io: ActivityIo,
  options: GitOptions,
  tree: string,
  path: string,
): Promise<Buffer | null> {
  const shown = await git(io, ['cat-file', 'blob', `${tree}:${path}`], options);
  return shown.code === 0 ? shown.bytes : null;
}
