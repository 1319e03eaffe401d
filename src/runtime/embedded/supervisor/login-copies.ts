/**
 * Saves refreshed OAuth tokens from a sandboxed program's copy of a login file back to the user's
 * file. A refresh token works only once, so losing the new one would log the user out. This works
 * even if the process that was synchronizing the two files was killed.
 */
import { readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isSame, refreshTokens, withRenewedTokens } from '../login-file.ts';
import {
  collectErrors,
  readLoginEntries,
  inDirectory,
  isNewer,
  replace,
  fileVersion,
} from './state-view.ts';

/** The user's login file and the program's copy. Both paths have symbolic links resolved. */
export interface LoginCopy {
  readonly real: string;
  readonly copy: string;
}

const RECORD = 'logins.json';

/** Lists the copies in a file in `directory`, for `recoverLogins`. */
export function recordCopies(directory: string, copies: readonly LoginCopy[]): void {
  if (copies.length > 0) writeFileSync(join(directory, RECORD), JSON.stringify(copies));
}

/**
 * Saves the tokens of the copies that a dead process listed in `directory`. A login file that the
 * user has changed more recently than its copy is left alone. Errors are ignored.
 */
export function recoverLogins(directory: string): void {
  collectErrors(() => {
    for (const login of JSON.parse(readFileSync(join(directory, RECORD), 'utf8')) as LoginCopy[]) {
      if (isNewer(login.copy, login.real)) collectErrors(() => saveTokens(login, new Set()));
    }
  });
}

/**
 * Writes the copy's new tokens, and nothing else, to the user's file. `known` accumulates the
 * refresh tokens that the user's file has contained, so that an old one is never restored.
 * @throws if the user's file cannot be replaced.
 */
export function saveTokens({ real, copy }: LoginCopy, known: Set<string>): void {
  const version = fileVersion(real);
  const user = readLoginEntries(real);
  for (const token of refreshTokens(user)) known.add(token);
  if (fileVersion(copy) === null) return;
  inDirectory(dirname(copy), (pinned) => {
    // `pinned` refers to the directory that was actually opened. Check that it is the expected one,
    // because the program may have inserted a symbolic link to steal a login that is hidden from
    // it.
    if (readlinkSync(pinned) !== dirname(copy)) return;
    const renewed = withRenewedTokens(user, readLoginEntries(join(pinned, basename(copy))), known);
    if (isSame(renewed, user)) return;
    replace(real, (temporary) => {
      writeFileSync(temporary, JSON.stringify(renewed, null, 2), {
        flag: 'wx',
        mode: 0o600,
        flush: true,
      });
      if (fileVersion(real) !== version) {
        throw new Error(`${real} changed while it was being saved`);
      }
    });
    for (const token of refreshTokens(renewed)) known.add(token);
  });
}
