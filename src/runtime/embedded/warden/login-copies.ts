/** Saves refreshed tokens from a program's copy of a login file, also when the process that followed the copy was killed. */
import { readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isSame, refreshTokens, withRenewedTokens } from '../login-file.ts';
import { attempt, entriesOf, inDirectory, isNewer, replace, versionOf } from './state-view.ts';

/** Both are real paths. */
export interface LoginCopy {
  readonly real: string;
  readonly copy: string;
}

const RECORD = 'logins.json';

/** Notes the copies below `directory`, for `recoverLogins`. */
export function recordCopies(directory: string, copies: readonly LoginCopy[]): void {
  if (copies.length > 0) writeFileSync(join(directory, RECORD), JSON.stringify(copies));
}

/** For a directory whose process is gone. A login that the user has changed since then stays as it is. */
export function recoverLogins(directory: string): void {
  attempt(() => {
    for (const login of JSON.parse(readFileSync(join(directory, RECORD), 'utf8')) as LoginCopy[])
      if (isNewer(login.copy, login.real)) attempt(() => saveTokens(login, new Set()));
  });
}

/**
 * Writes the copy's new tokens, and nothing else of it, to the user's file. `known` collects the refresh tokens that the user's file
 * has held, so that none of them comes back.
 * @throws when the user's file cannot be replaced.
 */
export function saveTokens({ real, copy }: LoginCopy, known: Set<string>): void {
  const version = versionOf(real);
  const user = entriesOf(real);
  for (const token of refreshTokens(user)) known.add(token);
  if (versionOf(copy) === null) return;
  inDirectory(dirname(copy), (pinned) => {
    // The program may have put a link on the way, to a login that is hidden from it.
    if (readlinkSync(pinned) !== dirname(copy)) return;
    const renewed = withRenewedTokens(user, entriesOf(join(pinned, basename(copy))), known);
    if (isSame(renewed, user)) return;
    replace(real, (temporary) => {
      writeFileSync(temporary, JSON.stringify(renewed, null, 2), { flag: 'wx', mode: 0o600, flush: true });
      if (versionOf(real) !== version) throw new Error(`${real} changed while it was being saved`);
    });
    for (const token of refreshTokens(renewed)) known.add(token);
  });
}
