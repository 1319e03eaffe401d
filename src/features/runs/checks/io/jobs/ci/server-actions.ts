/**
 * Reads the database server that an action, `docker run` or `systemctl` starts, in place of an
 * entry under the job's `services`.
 */
import { splitWords } from '../../../../agents/io/split-words.ts';
import { SERVICE_TYPES, type ServiceKind } from '../../services/service-table.ts';
import { type DeclaredService, declareService } from '../addresses.ts';
import type { Variables } from './translation.ts';

/**
 * The image that an action stands for, and the inputs that have its settings. `env` is keyed by the
 * image's variables.
 */
interface ServerAction {
  readonly kind: ServiceKind;
  readonly version: string;
  readonly port?: string;
  readonly env: Readonly<Record<string, string>>;
  readonly defaults?: Variables;
  readonly command?: readonly string[];
}

const SERVER_ACTIONS: Readonly<Record<string, ServerAction>> = {
  'ikalnytskyi/action-setup-postgres': {
    kind: 'postgres',
    version: 'postgres-version',
    port: 'port',
    env: { POSTGRES_USER: 'username', POSTGRES_PASSWORD: 'password', POSTGRES_DB: 'database' },
    defaults: { password: 'postgres', database: 'postgres' },
  },
  'harmon758/postgresql-action': {
    kind: 'postgres',
    version: 'postgresql version',
    env: {
      POSTGRES_USER: 'postgresql user',
      POSTGRES_PASSWORD: 'postgresql password',
      POSTGRES_DB: 'postgresql db',
    },
  },
  'mirromutth/mysql-action': {
    kind: 'mysql',
    version: 'mysql version',
    port: 'host port',
    env: {
      MYSQL_USER: 'mysql user',
      MYSQL_PASSWORD: 'mysql password',
      MYSQL_ROOT_PASSWORD: 'mysql root password',
      MYSQL_DATABASE: 'mysql database',
    },
  },
  'supercharge/redis-github-action': {
    kind: 'redis',
    version: 'redis-version',
    port: 'redis-port',
    env: { REDIS_PASSWORD: 'redis-password' },
    command: ['--requirepass', '$REDIS_PASSWORD'],
  },
  'shogo82148/actions-setup-redis': {
    kind: 'redis',
    version: 'redis-version',
    port: 'redis-port',
    env: {},
  },
};

export function serverOfAction(action: string, given: Variables): DeclaredService | undefined {
  if (!Object.hasOwn(SERVER_ACTIONS, action)) return undefined;
  const { kind, version, port = '', env, defaults, command } = SERVER_ACTIONS[action]!;
  const inputs = { ...defaults, ...given };
  const inner = SERVICE_TYPES[kind].port;
  const variables = Object.fromEntries(
    Object.entries(env).map(([variable, input]) => [variable, inputs[input] ?? '']),
  );
  return declareService(
    [kind],
    `${kind}:${inputs[version] ?? 'latest'}`,
    variables,
    [`${inputs[port] ?? inner}:${inner}`],
    command,
  );
}

/**
 * Returns the server if the script does nothing but start a known image in the background, and
 * wait.
 */
export function serverOfScript(script: string): DeclaredService | undefined {
  const lines = script.replaceAll('\\\n', ' ').split('\n');
  const [command = '', ...others] = lines.filter((line) => !/^\s*(?:#|sleep \d+\s*$|$)/.test(line));
  const words =
    others.length > 0 || /[;&|$`]/.test(command)
      ? []
      : (splitWords(command.replaceAll(/(--\w+)=/g, '$1 ')) ?? []);
  if (
    words[0] !== 'docker' ||
    words[1] !== 'run' ||
    !words.some((word) => /^(?:-d|--detach)$/.test(word))
  ) {
    return undefined;
  }

  const valuesOf = (option: RegExp): string[] =>
    words.filter((_, at) => option.test(words[at - 1] ?? ''));
  const env = Object.fromEntries(valuesOf(/^(?:-e|--env)$/).map((pair) => pair.split(/=(.*)/s)));
  const server = declareService(['server'], words.at(-1)!, env, valuesOf(/^(?:-p|--publish)$/));
  const { kind } = server.service;
  return kind === 'command'
    ? undefined
    : { ...server, aliases: [kind], service: { ...server.service, name: kind } };
}

const STARTS_SYSTEM_SERVER =
  /^[ \t]*sudo (?:systemctl (?:start|restart|enable --now) (mysql|postgres|redis)[\w.-]*|(?:service |\/etc\/init\.d\/)(mysql|postgres|redis)[\w-]* start) *$/gm;

/**
 * Returns the servers of the runner's own system that the script starts, and the script without
 * those lines.
 */
export function systemServers(script: string): { servers: DeclaredService[]; rest: string } {
  const kinds = Array.from(script.matchAll(STARTS_SYSTEM_SERVER), (match) => match[1] ?? match[2]!);
  // GitHub's runners have this password.
  const servers = kinds.map((kind) =>
    declareService([kind], kind, { MYSQL_ROOT_PASSWORD: 'root' }, []),
  );
  return { servers, rest: script.replaceAll(STARTS_SYSTEM_SERVER, ':') };
}
