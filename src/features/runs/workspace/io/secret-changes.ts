/**
 * Rejects an agent's change if it adds a secret to a file's content, text or binary, or to a path.
 * The secrets are the values of certain environment variables, which a `Masker` can find in data.
 * Skein keeps nothing from which the secret could be recovered: the change's ref is moved to an
 * empty commit, and its patch is stored masked and without binary data.
 */
import { createHash } from 'node:crypto';
import { lstat, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import type { BlobRef } from '../../../../core/ports/index.ts';
import {
  ActivityError,
  type ActivityFunction,
  type ActivityIo,
} from '../../../../runtime/embedded/activity.ts';
import type { Blobs } from '../../../../runtime/embedded/blobs.ts';
import { direct } from '../../../../runtime/embedded/exec.ts';
import { buildCommit, readCommit, writeCommit } from './repository/commits.ts';
import { git, type GitIo, gitOk, type GitOptions, repositoryAt } from './repository/git.ts';
import { changeRef } from './repository/names.ts';
import { readObjects } from './repository/objects.ts';
import { keepRef } from './repository/refs.ts';
import type { Masker } from '../../../../runtime/embedded/secrets/masker.ts';

type Take = ActivityFunction<work.TakePayload, work.TakeResult | null>;

const VIOLATIONS_MAX = 20;
const LFS_POINTER = 'version https://git-lfs.github.com/spec/';
const FILE_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Wraps `take`, the activity that commits a workspace's change. The patch stays in memory until the
 * change has been scanned. A change with a secret is returned as an empty commit with `violations`,
 * the reasons for its rejection. The caller must give the returned activity an `io` whose blob
 * store masks secrets.
 */
export function withSecretRejection(take: Take, masker: Masker): Take {
  return async (payload, io) => {
    if (payload.reproductionBy !== undefined) {
      return takeReproductionWithoutSecrets(take, masker, payload, io);
    }
    const repository = await repositoryAt(io, payload.repository);
    const gitOptions = { cwd: repository.commonDir, gitDir: repository.commonDir };
    const ref = changeRef(payload.run, payload.task, payload.fence);
    const pendingBlobs = new Map<string, Buffer>();
    let isClean = false;
    let taken: work.TakeResult | null;
    let violations: work.Violation[];
    let secretFiles: work.Violation[];
    try {
      taken = await take(payload, { ...io, blobs: bufferedBlobs(pendingBlobs, io.blobs) });
      // `take` has already rejected whole files as secret, such as a copy of the user's `.env`.
      secretFiles = taken?.violations.filter(({ rule }) => rule === 'secret') ?? [];
      violations =
        taken === null
          ? []
          : [
              ...secretFiles,
              ...(await addedSecrets(io, gitOptions, payload, taken.commit, masker)),
            ];
      isClean = violations.length === 0;
    } finally {
      // Unless the scan completed and found nothing, delete the change's ref and with it the
      // reflog. This also covers an error or a cancellation before the scan.
      if (!isClean) await gitOk({ exec: direct }, ['update-ref', '-d', ref], gitOptions);
    }
    if (taken === null) return null;
    const patch = pendingBlobs.get(taken.patch.sha256) ?? (await io.blobs.get(taken.patch));
    if (isClean) return { ...taken, patch: await io.blobs.put(patch) };

    const { tree, time } = await readCommit(io, payload.base, gitOptions);
    const message = `Change of ${payload.task}, attempt ${payload.fence} of run ${payload.run}: withheld, it contains a secret\n`;
    const commit = await writeCommit(
      repository.objects,
      buildCommit({ tree, parent: payload.base, message, author: 'agent', time }),
    );
    await keepRef(io, repository, ref, commit);
    // The masker does not know the contents of such a secret file, so the patch cannot be kept.
    const safePatch =
      secretFiles.length > 0
        ? '# The patch was not kept: it adds a file with secrets.\n'
        : withoutBinaryData(patch);
    // The screening findings (`review`) are dropped, because they quote lines of the change.
    return { ...taken, commit, tree, violations, review: [], patch: await io.blobs.put(safePatch) };
  };
}

/**
 * A reproduction has no commit, so its files are searched in the workspace. It is dropped if they
 * contain a secret.
 */
async function takeReproductionWithoutSecrets(
  take: Take,
  masker: Masker,
  payload: work.TakePayload,
  io: ActivityIo,
): Promise<work.TakeResult | null> {
  const pendingBlobs = new Map<string, Buffer>();
  const taken = await take(payload, { ...io, blobs: bufferedBlobs(pendingBlobs, io.blobs) });
  if (taken === null) return null;
  const { reproduction, ...rest } = taken;
  const violations = taken.violations.filter(({ rule }) => rule === 'secret');
  for (const { path } of taken.files) {
    for (const name of new Set(
      masker.find(await readWorkspaceFile(join(payload.workspace, path))),
    )) {
      violations.push({
        rule: 'secret',
        detail: `${path}: contains the value of ${name}; read it from the environment instead`,
      });
    }
  }
  if (violations.length > 0 || reproduction === undefined) {
    return {
      ...rest,
      violations: violations.length > 0 ? violations.slice(0, VIOLATIONS_MAX) : taken.violations,
      patch: await io.blobs.put(''),
    };
  }
  const persist = ({ sha256 }: BlobRef): Promise<BlobRef> =>
    io.blobs.put(pendingBlobs.get(sha256)!);
  return {
    ...taken,
    patch: await persist(taken.patch),
    reproduction: { ...reproduction, files: await persist(reproduction.files) },
  };
}

/** Returns a blob store that buffers new blobs in `pendingBlobs` instead of persisting them. */
function bufferedBlobs(pendingBlobs: Map<string, Buffer>, blobs: Blobs): Blobs {
  return {
    get: async (ref) => pendingBlobs.get(ref.sha256) ?? blobs.get(ref),
    put: (content) => {
      const bytes = Buffer.from(content);
      const sha256 = createHash('sha256').update(bytes).digest('hex');
      pendingBlobs.set(sha256, bytes);
      return Promise.resolve({ sha256, bytes: bytes.length });
    },
  };
}

/** Binary data is compressed in a patch, so masking cannot find a secret in it. */
function withoutBinaryData(patch: Buffer): Buffer {
  const files = patch.toString('latin1').split(/^(?=diff --git )/m);
  return Buffer.from(
    files.map((file) => file.replace(/^GIT binary patch\n[^]*/m, 'Binary files differ\n')).join(''),
    'latin1',
  );
}

interface Changed {
  readonly path: string;
  /** Blob ids, or null where the file does not exist. */
  readonly before: string | null;
  readonly after: string | null;
}

/**
 * Returns a violation for each secret that `commit` adds to a file. A secret counts as added if the
 * changed files contain it more often than before. A secret that is already in the base commit may
 * therefore stay or move.
 */
async function addedSecrets(
  io: GitIo,
  gitOptions: GitOptions,
  { repository, base, workspace }: work.TakePayload,
  commit: string,
  masker: Masker,
): Promise<work.Violation[]> {
  const changed = await changedFiles(io, gitOptions, base, commit);
  // The paths to which a git filter evidently applies, because the workspace file has more secrets
  // than its blob.
  const filtered = new Set<string>();
  /**
   * Returns the plaintext of a filtered file in the base commit, by running git's smudge filter.
   * Returns nothing for a Git LFS file, because that filter may start a download.
   */
  const readBasePlaintext = async (path: string, stored: Buffer): Promise<Buffer> => {
    if (!filtered.has(path) || stored.toString('latin1', 0, LFS_POINTER.length) === LFS_POINTER) {
      return Buffer.alloc(0);
    }
    return (
      await git(io, ['cat-file', '--filters', `${base}:${path}`], { cwd: repository, asUser: true })
    ).bytes;
  };
  // Searches the changed files on one side of the change. For each file, returns one variable name
  // per occurrence of a secret.
  const findSecrets = async (side: 'before' | 'after'): Promise<string[][]> => {
    const ids = changed.flatMap((file) => file[side] ?? []);
    const blobs = await readObjects(io, gitOptions, ids);
    const found: string[][] = [];
    for (const { path, [side]: id } of changed) {
      const stored = id === null ? null : blobs.get(id)?.content;
      if (stored === undefined) {
        const why = `git cannot read the object ${id}, or the change is too large`;
        throw new ActivityError(`cannot search ${path} for secrets: ${why}`, { retryable: false });
      }
      if (stored === null) {
        found.push([]);
      } else {
        // With a git filter the blob is a pointer or ciphertext, so search the plaintext too.
        const plain = await (side === 'after'
          ? readWorkspaceFile(join(workspace, path))
          : readBasePlaintext(path, stored));
        const inStored = masker.find(stored);
        const inPlain = masker.find(plain);
        if (side === 'after' && inPlain.length > inStored.length) filtered.add(path);
        found.push([
          ...masker.find(Buffer.from(path)),
          ...(inPlain.length > inStored.length ? inPlain : inStored),
        ]);
      }
    }
    return found;
  };
  const after = await findSecrets('after');
  if (after.every((names) => names.length === 0)) return [];
  const before = await findSecrets('before');
  const count = (names: readonly string[], name: string): number =>
    names.filter((one) => one === name).length;
  const added = [...new Set(after.flat())].filter(
    (name) => count(after.flat(), name) > count(before.flat(), name),
  );
  const details = changed.flatMap(({ path }, i) =>
    added
      .filter((name) => count(after[i]!, name) > count(before[i]!, name))
      .map(
        (name) =>
          `${path}: contains the value of ${name}; read it from the environment instead of writing it to a file`,
      ),
  );
  return details.slice(0, VIOLATIONS_MAX).map((detail) => ({ rule: 'secret', detail }));
}

async function changedFiles(
  io: GitIo,
  gitOptions: GitOptions,
  base: string,
  commit: string,
): Promise<Changed[]> {
  const parts = (
    await gitOk(io, ['diff-tree', '-r', '-z', '--raw', '--no-renames', base, commit], gitOptions)
  ).split('\0');
  const blob = (mode = '', id = ''): string | null =>
    /^:?(?:000000|160000)$/.test(mode) ? null : id;
  const changed: Changed[] = [];
  for (let at = 0; at + 1 < parts.length; at += 2) {
    const [oldMode, newMode, oldId, newId] = parts[at]!.split(' ');
    changed.push({
      path: parts[at + 1]!,
      before: blob(oldMode, oldId),
      after: blob(newMode, newId),
    });
  }
  return changed;
}

/** Reads a file in the workspace as the agent wrote it, before any git filter. */
async function readWorkspaceFile(path: string): Promise<Buffer> {
  const file = await lstat(path).catch(() => null);
  return file?.isFile() === true && file.size <= FILE_BYTES_MAX ? readFile(path) : Buffer.alloc(0);
}
