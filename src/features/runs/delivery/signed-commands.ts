/**
 * Signs the commands that a person sends to a live run over its command socket. An HMAC proves that
 * the sender can read the run's key, which agents cannot.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import type { Places } from '../../../runtime/embedded/index.ts';
import { callHost, type HostReply } from '../../../runtime/embedded/control/host-file.ts';
import { asUser } from './as-user.ts';

const HOST_TIMEOUT_MS = 30_000;
const NAME_MAX = 200;

export type SignedCommand =
  | 'review'
  | 'add-task'
  | 'cancel-task'
  | 'delivery'
  | 'dismissal'
  | 'outward'
  | 'reply';
interface RunCommand {
  readonly run: string;
}

/**
 * Sends a signed command. An answer means that the run has durably handled it, although it may have
 * ignored it.
 */
export async function sendSigned(
  places: Places,
  verb: SignedCommand,
  data: RunCommand,
): Promise<HostReply> {
  return callHost(
    places.hostFile(data.run),
    { verb, [verb]: data, proof: await signCommand(places, verb, data) },
    HOST_TIMEOUT_MS,
  );
}

export async function hasValidSignature(
  places: Places,
  command: SignedCommand,
  data: RunCommand,
  proof: unknown,
): Promise<boolean> {
  const expected = Buffer.from(await signCommand(places, command, data));
  const given = Buffer.from(String(proof));
  return expected.length === given.length && timingSafeEqual(expected, given);
}

async function signCommand(
  places: Places,
  command: SignedCommand,
  data: RunCommand,
): Promise<string> {
  const key = await readFile(join(places.runDirectory(data.run), 'host.key'));
  return createHmac('sha256', key)
    .update(`${command} ${JSON.stringify(data)}`)
    .digest('hex');
}

/**
 * Returns the person's name for the ledger: the given one, or else git's committer, or else the
 * login name.
 */
export async function resolvePersonName(repository: string, given = ''): Promise<string> {
  if (given !== '') return wellFormed(given.slice(0, NAME_MAX));
  const ident = await asUser(repository, ['git', 'var', 'GIT_COMMITTER_IDENT']);
  const [name] = /^.+>/.exec(ident.stdout.toString()) ?? [];
  if (name !== undefined) return wellFormed(name.slice(0, NAME_MAX));
  try {
    return userInfo().username;
  } catch {
    return `uid ${process.getuid?.() ?? 0}`; // a container may have no passwd entry for its user
  }
}

/** Replaces lone surrogates, which a message cannot contain, by a round trip through UTF-8. */
export function wellFormed(text: string): string {
  return Buffer.from(text).toString();
}
