/**
 * The register that several real processes share: their histories judged together, one of them
 * killed in the middle.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { RegisterError } from '../../../src/core/ports/index.ts';
import { SqliteRegister } from '../../../src/runtime/embedded/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { CALLS, checkHistory, runClient } from './history.ts';

let directory = '';
beforeEach(() => (directory = temporaryDirectory('register')));

describe('a coordination store shared by processes', () => {
  it('is linearizable also when one of them is killed', async ({ annotate }) => {
    await annotate('starts three real processes');
    const path = join(directory, 'register.db');
    const { history, verdict } = await checkHistory({
      a: runClient(path, 'a'),
      b: runClient(path, 'b'),
      c: runClient(path, 'c', (lines) => lines > 80),
    });
    const answered = history.filter(({ returned }) => returned !== null);
    expect(answered.length).toBeGreaterThanOrEqual(2 * CALLS);
    const kinds = new Set(
      answered.map(({ returned }) =>
        returned!.output !== null && 'ok' in returned!.output ? returned!.output.ok : 'read',
      ),
    );
    expect(kinds).toEqual(new Set([true, false, 'read']));
    expect(verdict).toBe('ok');
  });

  it('refuses a file of another program', () => {
    const path = join(directory, 'other.db');
    writeFileSync(
      path,
      'not a database at all, and long enough to be read as the head of one. '.repeat(20),
    );
    expect(() => new SqliteRegister({ path, realm: 'r' })).toThrow(RegisterError);
  });

  it('isolates realms from each other', async () => {
    const [r, s] = ['r', 's'].map(
      (realm) => new SqliteRegister({ path: join(directory, 'register.db'), realm }),
    );
    await new Promise((resolve) => r!.swap('k', 0, 'of r', resolve));
    const entry = await new Promise((resolve) => s!.read('k', (_, found) => resolve(found)));
    r!.close();
    s!.close();
    expect(entry).toBeNull();
  });

  it('fails pending and later calls as unavailable when it is closed', async () => {
    const register = new SqliteRegister({ path: join(directory, 'register.db'), realm: 'r' });
    const codes: (string | undefined)[] = [];
    register.swap('k', 0, 'v', (error) => codes.push(error?.code));
    register.close();
    register.read('k', (error) => codes.push(error?.code));
    await new Promise((resolve) => setImmediate(resolve));
    expect(codes).toEqual(['unavailable', 'unavailable']);
  });
});
