/**
 * Shares the reset time of a usage limit among the runs of a repository, so that each does not
 * start its agent only to be refused. An entry is a file that is named by a hash of the agent's
 * command, settings and credentials. It therefore does not apply after a switch to another account
 * or model.
 */
import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Launch } from './prepared-launch.ts';
import { PAUSES_FOLDER } from './provider-pauses.ts';

/**
 * After this time the provider is asked again, because a limit can also end early, for example when
 * a plan is upgraded.
 */
const TRUSTED_MS = 10 * 60_000;

/**
 * Returns the reset time of the limit that the account has recently reached, or null if none is
 * known.
 */
export async function knownReset(
  directory: string,
  launch: Launch,
  now: number,
): Promise<number | null> {
  const entry = await entryName(launch);
  if (entry === null || !(await isTrusted(join(directory, entry), now))) return null;
  const resetsAt = Number(await readFile(join(directory, entry), 'utf8').catch(() => ''));
  return Number.isSafeInteger(resetsAt) && resetsAt > now ? resetsAt : null;
}

/**
 * Stores a reset time, and removes old entries. Errors are ignored: another run then learns of the
 * limit from the provider.
 */
export async function shareReset(
  directory: string,
  launch: Launch,
  resetsAt: number,
  now: number,
): Promise<void> {
  const entry = await entryName(launch);
  if (entry === null) return;
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await writeFile(join(directory, entry), String(resetsAt));
    const paths = (await readdir(directory))
      .filter((name) => name !== PAUSES_FOLDER)
      .map((name) => join(directory, name));
    await Promise.all(
      paths.map(async (path) => (await isTrusted(path, now)) || rm(path, { force: true })),
    );
  } catch {
    // See above.
  }
}

/**
 * Returns null if no credentials are visible, as with a login in a keychain, because a switch of
 * accounts would go unnoticed.
 */
async function entryName({ account, logins }: Launch): Promise<string | null> {
  const files = await Promise.all(logins.map((path) => readFile(path, 'utf8').catch(() => '')));
  if (!account.hasVariables && files.every((text) => text === '')) return null;
  return createHash('sha256')
    .update(JSON.stringify([account.settings, files]))
    .digest('hex');
}

async function isTrusted(path: string, now: number): Promise<boolean> {
  const modified = (await stat(path).catch(() => null))?.mtimeMs;
  return modified !== undefined && Math.abs(now - modified) < TRUSTED_MS;
}
