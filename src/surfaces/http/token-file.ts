/** The bearer tokens of a server. */
import { randomBytes } from 'node:crypto';
import { existsSync, linkSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { InvalidOptionError } from '../../core/kernel/index.ts';

const TOKEN_FILE = 'api.token';

export function newToken(): string {
  return randomBytes(24).toString('base64url');
}

/** `SKEIN_API_TOKEN`, else the token that all servers of a state directory share. Null if that directory does not exist. */
export function programToken(home: string, env: Readonly<Record<string, string | undefined>>): string | null {
  const given = env['SKEIN_API_TOKEN'] ?? '';
  if (given !== '') return checked(given, 'SKEIN_API_TOKEN');
  if (!existsSync(home)) return null;
  const path = join(home, TOKEN_FILE);
  try {
    if (!existsSync(path)) create(path);
  } catch (error) {
    // A read-only copy can still be viewed.
    if (['EACCES', 'EROFS'].includes((error as NodeJS.ErrnoException).code ?? '')) return null;
    throw error;
  }
  return checked(readFileSync(path, 'utf8').trim(), path);
}

function create(path: string): void {
  const draft = `${path}.${process.pid}`;
  writeFileSync(draft, `${newToken()}\n`, { mode: 0o600, flush: true });
  try {
    linkSync(draft, path); // of two servers that start together, one wins
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') renameSync(draft, path); // not every file system has hard links
  } finally {
    rmSync(draft, { force: true });
  }
}

function checked(token: string, source: string): string {
  if (/^[!-~]{16,}$/.test(token)) return token;
  throw new InvalidOptionError(`the token in ${source} must have at least 16 ASCII characters and no spaces`);
}
