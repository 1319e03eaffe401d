/** Certificates from the example's script. */
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const EXAMPLE = fileURLToPath(new URL('../../../examples/high-security', import.meta.url));
export const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

/** Returns the security options of the last name. */
export function issue(directory: string, names: readonly string[], env = {}) {
  execFileSync('sh', [join(EXAMPLE, 'certificates.sh'), directory, ...names], {
    env: { PATH: process.env.PATH, ...env },
    stdio: 'pipe',
  });
  const path = join(directory, names.at(-1)!);
  return { tlsCa: join(directory, 'ca.pem'), tlsCert: `${path}.pem`, tlsKey: `${path}.key` };
}
