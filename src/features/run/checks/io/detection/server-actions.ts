/** Reads the database servers that the steps of a GitHub Actions job start, in place of its `services`. */
import { table, type Table } from '../../../../../shared/workspace/environment/install/files.ts';
import { SERVICE_TYPES, type ServiceKind } from '../services/service-table.ts';
import { asText, resolveExpressions } from './ci-services.ts';

/** A service as the job could have declared it. */
interface ServiceDefinition {
  readonly image: string;
  readonly env: Table;
  readonly ports: readonly string[];
}

/** The image that an action stands for, and the inputs that have its settings. `env` is keyed by the image's variables. */
interface ServerAction {
  readonly kind: ServiceKind;
  readonly version: string;
  readonly port?: string;
  readonly env: Readonly<Record<string, string>>;
  readonly defaults?: Table;
}

const SERVER_ACTIONS: Readonly<Record<string, ServerAction>> = {
  'ikalnytskyi/action-setup-postgres': {
    kind: 'postgres',
    version: 'postgres-version',
    port: 'port',
    env: { POSTGRES_USER: 'username', POSTGRES_DB: 'database' },
    defaults: { database: 'postgres' },
  },
  'harmon758/postgresql-action': {
    kind: 'postgres',
    version: 'postgresql version',
    env: { POSTGRES_USER: 'postgresql user', POSTGRES_DB: 'postgresql db' },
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
  },
  'shogo82148/actions-setup-redis': { kind: 'redis', version: 'redis-version', port: 'redis-port', env: {} },
};

const MATRIX_CONDITION = /^(?:\$\{\{\s*)?(matrix\.[\w-]+) *([=!]=) *'([^']*)'(?:\s*\}\})?$/;
const SERVER_NAME = String.raw`(postgres|mysql|mariadb|redis|valkey)`;
const OTHER_ACTION = new RegExp(`setup-${SERVER_NAME}`);
const START_COMMAND = new RegExp(
  String.raw`\b(?:systemctl (?:re)?start|brew services start|service(?= \S+ (?:re)?start)|docker run\b.*) ${SERVER_NAME}`,
);

/** The services of the job's steps that use a known action, by name. */
export function servicesOfSteps(job: Table): Record<string, ServiceDefinition> {
  const entries = stepsOf(job).flatMap((step) => {
    const action = knownAction(step);
    if (action === undefined) return [];

    const { kind, version, port = '', env, defaults } = action;
    const inputs = { ...defaults, ...table(step.with) };
    const inner = SERVICE_TYPES[kind].port;
    const service = {
      image: `${kind}:${asText(inputs[version]) ?? 'latest'}`,
      env: Object.fromEntries(Object.entries(env).map(([variable, input]) => [variable, inputs[input]])),
      ports: [`${asText(inputs[port]) ?? inner}:${inner}`],
    };
    return [[kind, service] as const];
  });
  return Object.fromEntries(entries);
}

/** The names of the servers that the job's steps start in a way that Skein does not read. */
export function unreadServers(job: Table): string[] {
  const names = stepsOf(job)
    .filter((step) => knownAction(step) === undefined)
    .flatMap((step) => (OTHER_ACTION.exec(actionName(step)) ?? START_COMMAND.exec(asText(step.run) ?? ''))?.[1] ?? []);
  return [...new Set(names)];
}

/** Leaves out the steps for other rows of the matrix than the first, which is the one that checks stand for. */
function stepsOf(job: Table): Table[] {
  return (Array.isArray(job.steps) ? job.steps : []).map(table).filter((step) => {
    const [, variable, operator, wanted = ''] = MATRIX_CONDITION.exec(asText(step.if)?.trim() ?? '') ?? [];
    const value = resolveExpressions(`\${{ ${variable} }}`, job, {});
    return value.includes('${{') || (value.toLowerCase() === wanted.toLowerCase()) === (operator === '==');
  });
}

const actionName = ({ uses }: Table): string => (typeof uses === 'string' ? uses.split('@')[0]!.toLowerCase() : '');

function knownAction(step: Table): ServerAction | undefined {
  const name = actionName(step);
  return Object.hasOwn(SERVER_ACTIONS, name) ? SERVER_ACTIONS[name] : undefined;
}
