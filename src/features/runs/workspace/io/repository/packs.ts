/**
 * Transfers commits to and from another machine, as git packs that contain only the objects that
 * the receiver lacks.
 */
import { randomUUID } from 'node:crypto';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ActivityError } from '../../../../../runtime/embedded/activity.ts';
import {
  DURABLE,
  gitFailure,
  git,
  type GitIo,
  gitOk,
  type Repository,
  repositoryAt,
} from './git.ts';

const PACK_BYTES_MAX = 512 * 1024 * 1024;
const TIPS_MAX = 1000;

const commonDirOptions = ({ commonDir }: Repository) => ({ cwd: commonDir, gitDir: commonDir });

/**
 * Returns the tips of the repository's newest refs and HEAD, which tell a sender what history is
 * already present.
 */
export async function listTips(io: GitIo, top: string): Promise<readonly string[]> {
  const repository = await repositoryAt(io, top);
  const options = { ...commonDirOptions(repository), gitDir: repository.gitDir };
  const refs = await gitOk(
    io,
    ['for-each-ref', '--sort=-creatordate', `--count=${TIPS_MAX}`, '--format=%(objectname)'],
    options,
  );
  const head = await git(io, ['rev-parse', '--verify', '--quiet', 'HEAD'], options);
  return [...new Set([...refs.split('\n'), head.out.trim()])].filter((tip) => tip !== '');
}

/** Packs `commit` and its history, excluding everything reachable from the receiver's `tips`. */
export async function createPack(
  io: GitIo,
  top: string,
  commit: string,
  tips: readonly string[],
): Promise<Buffer> {
  const options = commonDirOptions(await repositoryAt(io, top));
  const objectTypes = await gitOk(io, ['cat-file', '--batch-check=%(objectname) %(objecttype)'], {
    ...options,
    stdin: tips.join('\n'),
  });
  const known = objectTypes
    .split('\n')
    .flatMap((line) => (line.endsWith(' commit') ? [`^${line.slice(0, -7)}`] : []));
  const command = ['pack-objects', '--revs', '--stdout', '-q'];
  const done = await git(io, command, {
    ...options,
    stdin: [commit, ...known, ''].join('\n'),
    outputBytesMax: PACK_BYTES_MAX,
  });
  if (done.outputLimit) {
    const todo = 'let that machine fetch the repository first';
    throw new ActivityError(
      `the objects of ${commit} that the remote machine lacks exceed ${PACK_BYTES_MAX} bytes: ${todo}`,
      {
        retryable: false,
      },
    );
  }
  if (done.code !== 0) throw gitFailure(command, options, done);
  return done.bytes;
}

/**
 * Validates every object in a pack and adds the pack to the repository. The pack's `.idx` file is
 * renamed into place last, because git uses a pack as soon as it sees that file.
 */
export async function importPack(io: GitIo, top: string, pack: Uint8Array): Promise<void> {
  const repository = await repositoryAt(io, top);
  const temporary = join(repository.objects, 'pack', `tmp_pack_${randomUUID()}`);
  await writeFile(`${temporary}.pack`, pack, { flush: true });
  try {
    const options = { ...commonDirOptions(repository), config: DURABLE };
    const name = await gitOk(
      io,
      ['index-pack', '--strict', '--fsck-objects', `${temporary}.pack`],
      options,
    );
    const destination = join(repository.objects, 'pack', `pack-${name.split(/\s/).at(-1)}`);
    for (const extension of ['rev', 'pack', 'idx']) {
      await rename(`${temporary}.${extension}`, `${destination}.${extension}`).catch(
        (error: NodeJS.ErrnoException) => {
          // Older git versions write no `.rev` file.
          if (extension !== 'rev' || error.code !== 'ENOENT') throw error;
        },
      );
    }
  } finally {
    await Promise.all(
      ['pack', 'idx', 'rev'].map((extension) => rm(`${temporary}.${extension}`, { force: true })),
    );
  }
}
