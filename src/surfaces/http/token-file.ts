/** Creates and reads the bearer tokens of the HTTP server. */
import { randomBytes } from 'node:crypto';
import { existsSync, linkSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readText } from '../shared/text-file.ts';
import { InvalidOptionError } from '../../core/kernel/index.ts';

const TOKEN_FILE = 'api.token';

export function newToken(): string {
  return randomBytes(24).toString('base64url');
}

/**
 * The token for programs: `SKEIN_API_TOKEN`, or else the one in the state directory, which all its
 * servers share. Returns null if that directory does not exist, or the token cannot be created.
 */
export function programToken(
  home: string,
  env: Readonly<Record<string, string | undefined>>,
): string | null {
  const given = env['SKEIN_API_TOKEN'] ?? '';
  if (given !== '') return validateToken(given, 'SKEIN_API_TOKEN');
  if (!existsSync(home)) return null;
  const path = join(home, TOKEN_FILE);
  try {
    if (!existsSync(path)) create(path);
  } catch (error) {
    // A read-only copy of a state directory can still be viewed, without this token.
    if (['EACCES', 'EROFS'].includes((error as NodeJS.ErrnoException).code ?? '')) return null;
    throw error;
  }
  return validateToken(readText(path).trim(), path);
}

/**
 * Creates the token file atomically, without replacing a token that another server has just
 * created.
 */
function create(path: string): void {
  const temporaryPath = `${path}.${process.pid}`;
  writeFileSync(temporaryPath, `${newToken()}\n`, { mode: 0o600, flush: true });
  try {
    linkSync(temporaryPath, path); // if two servers start together, only one link succeeds
  } catch (error) {
    // Not every file system has hard links.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') renameSync(temporaryPath, path);
  } finally {
    rmSync(temporaryPath, { force: true });
  }
}

function validateToken(token: string, source: string): string {
  if (/^[!-~]{16,}$/.test(token)) return token;
  throw new InvalidOptionError(
    `the token in ${source} must have at least 16 ASCII characters and no spaces`,
  );
}
