/** The bearer tokens of a server. */
import { randomBytes } from 'node:crypto';
import { existsSync, linkSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { InvalidOptionError } from '../../kernel/index.ts';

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
  if (!existsSync(path)) {
    const draft = `${path}.${process.pid}`;
    try {
      writeFileSync(draft, `${newToken()}\n`, { mode: 0o600, flush: true });
      linkSync(draft, path); // of two servers that start together, one wins
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException;
      if (['EACCES', 'EROFS'].includes(code)) return null; // a read-only copy can still be viewed
      if (code !== 'EEXIST') throw error;
    } finally {
      if (existsSync(draft)) rmSync(draft);
    }
  }
  return checked(readFileSync(path, 'utf8').trim(), path);
}

function checked(token: string, source: string): string {
  if (/^[!-~]{16,}$/.test(token)) return token;
  throw new InvalidOptionError(`the token in ${source} must have at least 16 ASCII characters and no spaces`);
}
