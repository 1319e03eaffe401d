/**
 * Finds the variables for a service's port that CI leaves out, because the application's default is
 * right there. An agent's service has another port, and without such a variable the application
 * would reach the user's own server.
 */
import type { Tree } from '../detection/tree.ts';
import { type DeclaredService, isLoopback } from './addresses.ts';
import type { Variables } from './ci/translation.ts';

const HOST_VARIABLE = /^(\w*_)(?:HOST(?:_?NAME)?|SERVER)$/;
/**
 * Samples of `.env`, and the application's settings. A Compose file may use a variable that the
 * application does not read.
 */
const SETTINGS_FILE =
  /(?:^|\/)(?:\.?env[._-]\w+|\w+\.env|(?:(?:settings|config|db|database)\/)+[\w.-]+\.(?:py|[cm]?[jt]s|rb|exs|ya?ml|php|go)|(?:settings|config|database|db|env|knexfile|ormconfig|data-source)\.(?:py|[cm]?[jt]s|rb|go))$/;
const FILES_MAX = 60;
const WORDS: Readonly<
  Record<DeclaredService['service']['kind'], readonly [RegExp, RegExp?] | undefined>
> = {
  postgres: [/POSTGRES|(?:^|_)PG_/, /DATABASE|SQL_|(?:^|_)DB_/],
  mysql: [/MYSQL|MARIA/, /DATABASE|SQL_|(?:^|_)DB_/],
  redis: [/REDIS|VALKEY/],
  command: undefined,
};

/**
 * Returns `env` with, for example, `DB_PORT` beside its `DB_HOST`, if the project's settings name
 * that variable.
 */
export async function withPortVariables(
  env: Variables,
  services: readonly DeclaredService[],
  tree: Tree,
): Promise<Variables> {
  const added: Record<string, string> = {};
  for (const [name, host] of Object.entries(env)) {
    const [, prefix] = HOST_VARIABLE.exec(name) ?? [];
    const port = `${prefix}PORT`;
    const owner =
      prefix === undefined || Object.hasOwn(env, port)
        ? undefined
        : findOwner(prefix, host, services);
    if (owner !== undefined && (await isInSettings(port, tree))) added[port] = String(owner.ciPort);
  }
  return { ...env, ...added };
}

function findOwner(
  prefix: string,
  host: string,
  services: readonly DeclaredService[],
): DeclaredService | undefined {
  if (!isLoopback(host)) return services.find(({ aliases }) => aliases.includes(host));
  const named = (at: 0 | 1): DeclaredService[] =>
    services.filter(({ service }) => WORDS[service.kind]?.[at]?.test(prefix));
  const owners = named(0).length > 0 ? named(0) : named(1);
  return owners.length === 1 ? owners[0] : undefined;
}

async function isInSettings(name: string, tree: Tree): Promise<boolean> {
  const word = new RegExp(String.raw`\b${name}\b`);
  for (const file of tree.treeFiles
    .filter((path) => SETTINGS_FILE.test(path))
    .slice(0, FILES_MAX)) {
    if (word.test((await tree.readFile(file)) ?? '')) return true;
  }
  return false;
}
