/** Reads the services and the constant variables of a CI job, and points its addresses at the services that Skein starts. */
import type { work } from '../../../../../core/contracts/index.ts';
import { table, type Table } from '../../../../../shared/workspace/environment/install/files.ts';
import { findKind, portOf, SERVICE_TYPES } from '../services/service-table.ts';

export type Variables = Readonly<Record<string, string>>;

export interface DeclaredService {
  /** Its kind is `command` if Skein does not know the image. */
  readonly service: work.PrivateService;
  /** Its host names, and its port, in CI. */
  readonly aliases: readonly string[];
  readonly ciPort: number;
}

export interface CiJob {
  readonly name: string;
  readonly services: readonly DeclaredService[];
}

const SERVICES_MAX = 16;
const VALUE_MAX = 4096;
const LOOPBACK = String.raw`localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\]`;
const EXPRESSION = /\$\{\{\s*(.*?)\s*\}\}/g;

/** Replaces the expressions of GitHub Actions whose values are known. A matrix variable gets its first value. */
export function resolveExpressions(text: string, job: Table, env: Variables): string {
  const matrix = table(table(job.strategy).matrix);
  const first = (key: string): unknown =>
    [matrix[key] ?? [], [matrix.include ?? []].flat().map((row) => table(row)[key])].flat()[0];
  const valueOf = (expression: string): unknown => {
    const [, service] = /^job\.services\.([\w-]+)\.ports\[/.exec(expression) ?? [];
    if (service !== undefined) return portOf({ name: serviceName(service) });
    const [, scope, key = ''] = /^(env|matrix)\.([\w-]+)$/.exec(expression) ?? [];
    return scope === 'env' ? env[key] : scope === 'matrix' ? first(key) : undefined;
  };
  return text.replaceAll(EXPRESSION, (all, expression: string) => asText(valueOf(expression)) ?? all);
}

/** Adds the variables of a scope whose values are known. One that is not known hides an earlier one of its name. */
export function withVariables(env: Variables, scope: unknown, resolve: (text: string, env: Variables) => string): Variables {
  const all = new Map(Object.entries(env));
  for (const [name, given] of Object.entries(table(scope))) {
    const text = asText(table(given).value ?? given);
    const value = text === undefined ? undefined : resolve(text, Object.fromEntries(all));
    const isConstant = value !== undefined && !/\$\{\{|\0/.test(value) && value.length <= VALUE_MAX / 2;
    if (isConstant && /^[A-Z_]\w*$/i.test(name)) all.set(name, value);
    else all.delete(name);
  }
  return Object.fromEntries(all);
}

/** Expands variables as GitLab and the shell do. An unknown one leaves an expression, so that the value is not constant. */
export function expandVariables(text: string, env: Variables): string {
  return text.replaceAll(/\$\$|\$\{(\w+)\}|\$(\w+)|\$[({]|`/g, (all, braced?: string, bare?: string) => {
    const name = braced ?? bare ?? '';
    return all === '$$' ? '$' : Object.hasOwn(env, name) ? env[name]! : '${{ unknown }}';
  });
}

export function actionServices(job: Table, env: Variables): DeclaredService[] {
  const resolve = (text: string, known = env): string => resolveExpressions(text, job, known);
  return withOwnPorts(
    Object.entries(table(job.services)).flatMap(([id, value]) => {
      const image = resolve(asText(table(value).image ?? value) ?? '');
      // A job in a container reaches a service by its name, on the container's own port.
      const mappings =
        job.container === undefined ? [table(value).ports ?? []].flat().map((port) => resolve(asText(port) ?? '')) : [];
      return image === ''
        ? []
        : declare(
            [id],
            image,
            withVariables({}, table(value).env, (text) => resolve(text)),
            mappings,
          );
    }),
  );
}

/** GitLab passes the job's variables to its services, and derives their host names from their images. */
export function gitlabServices(services: unknown, env: Variables): DeclaredService[] {
  return withOwnPorts(
    [services ?? []].flat(2).map((entry) => {
      const image = expandVariables(asText(table(entry).name ?? entry) ?? '', env);
      const name = image.replace(/[:@][^/]*$/, '');
      const aliases = [
        ...(asText(table(entry).alias)?.match(/[^\s,]+/g) ?? []),
        name.replaceAll('/', '-'),
        name.replaceAll('/', '__'),
      ];
      return declare(aliases, image, withVariables(env, table(entry).variables, expandVariables), []);
    }),
  );
}

export function isLoopback(host: string): boolean {
  return new RegExp(`^(?:${LOOPBACK})$`).test(host);
}

/** Rewrites the addresses in the value of the variable `name`, or in a command if that is empty. */
export function redirect(text: string, name: string, services: readonly DeclaredService[]): string {
  return services.reduce((value, { service, aliases, ciPort }) => {
    if (ciPort === 0) return value;
    const port = portOf(service);
    const alias = aliases.map((word) => word.replaceAll(/[^\w-]/g, '\\$&')).join('|');
    // MySQL's clients take `localhost` for the socket.
    const address = (host: string): string => `${host === 'localhost' && service.kind !== 'mysql' ? host : '127.0.0.1'}:${port}`;
    const type = service.kind === 'command' ? undefined : SERVICE_TYPES[service.kind];

    if (/HOST|SERVER|ADDR/i.test(name) && aliases.includes(value)) return '127.0.0.1';
    if (/PORT/i.test(name) && value === String(ciPort)) return port;
    return value
      .replaceAll(
        new RegExp(
          String.raw`(?<![\w.:-])(${LOOPBACK}|${alias}):(?:${ciPort}\b|(?=\{port:))(?:\{port:${service.name}\})?(?!\{port:)`,
          'g',
        ),
        (_, host: string) => address(host),
      )
      .replaceAll(
        new RegExp(String.raw`\b([a-z][\w+]*)(://(?:[^\s/@]*@)?)(${LOOPBACK}|${alias})(?=$|[/?\s"'])`, 'g'),
        (all, scheme: string, login: string, host: string) => {
          const isOwn = !isLoopback(host) || (type?.schemes.test(scheme) === true && ciPort === type.port);
          return isOwn ? scheme + login + address(host) : all;
        },
      )
      .replaceAll(
        new RegExp(String.raw`((?:\s-h ?|--host[ =]|\b(?:host|server)=)["']?)(?:${alias})(?![\w.-])`, 'gi'),
        (_, option: string) => `${option}127.0.0.1`,
      )
      .replaceAll(
        new RegExp(String.raw`((?:\s-p ?|--port[ =]|\bport=)["']?)${ciPort}\b`, 'gi'),
        (_, option: string) => option + port,
      );
  }, text);
}

function declare(aliases: readonly string[], image: string, env: Variables, mappings: readonly string[]): DeclaredService {
  const product = image.replace(/[:@][^/]*$|:\$\{\{.*/, '').replace(/^.*\//, '');
  const kind = findKind((type) => type.image.test(product));
  const type = kind && SERVICE_TYPES[kind];
  const pairs = mappings.flatMap((mapping) => [/(?:(\d+):)?(\d+)(?:\/tcp)?$/.exec(mapping) ?? []]);
  const [, outer, inner] = pairs.find((pair) => Number(pair[2]) === type?.port) ?? pairs[0] ?? [];
  const port = Number(outer ?? inner ?? type?.port ?? 0);
  const ciPort = port <= 65_535 ? port : 0;

  const settings = type?.settings((...names) =>
    names.map((name) => env[name]).find((value) => value !== undefined && value !== ''),
  );
  const service = {
    name: serviceName(aliases[0]!),
    kind: kind ?? 'command',
    port: ciPort,
    image: image.slice(0, VALUE_MAX),
    ...settings,
  } as const;
  return { service, aliases, ciPort };
}

/** Containers may share a port, and Skein's services cannot. */
function withOwnPorts(declared: readonly DeclaredService[]): DeclaredService[] {
  return declared.slice(0, SERVICES_MAX).map((entry, at) => {
    const isTaken = declared.slice(0, at).some(({ ciPort }) => ciPort === entry.ciPort);
    return isTaken ? { ...entry, service: { ...entry.service, port: 0 } } : entry;
  });
}

function serviceName(alias: string): string {
  return (
    alias
      .replaceAll(/[^\w.-]/g, '-')
      .replace(/^[^a-z\d]+/i, '')
      .slice(0, 64) || 'service'
  );
}

export function asText(value: unknown): string | undefined {
  return ['string', 'number', 'boolean'].includes(typeof value) ? String(value) : undefined;
}
