/** Turns CI's service containers into private services, and points a job's addresses at them. */
import { escapeRegExp } from '../../../../../core/kernel/escape-regexp.ts';
import type { work } from '../../../contracts/index.ts';
import { findKind, portOf, SERVICE_TYPES } from '../services/service-table.ts';
import type { Variables } from './ci/translation.ts';

export interface DeclaredService {
  /** Its kind is `command` if Skein does not know the image. */
  readonly service: work.PrivateService;
  /** Its host names, and its port, in CI. */
  readonly aliases: readonly string[];
  readonly ciPort: number;
}

const SERVICES_MAX = 16;
const IMAGE_MAX = 300;
const LOOPBACK = String.raw`localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\]`;

/**
 * `env` has the container's variables, and `mappings` its published ports, such as `5433:5432`.
 * `command` replaces the image's.
 */
export function declareService(
  aliases: readonly string[],
  image: string,
  env: Variables,
  mappings: readonly string[],
  command: readonly string[] = [],
): DeclaredService {
  const product = image.replace(/[:@][^/]*$/, '').replace(/^.*\//, '');
  const kind = findKind((type) => type.image.test(product));
  const type = kind && SERVICE_TYPES[kind];
  const ports = new Map(mappings.map(portOfMapping));
  const port = ports.get(type?.port ?? 0) ?? [...ports.values()][0] ?? type?.port ?? 0;
  const ciPort = port <= 65_535 ? port : 0;

  const variable = (...names: string[]): string | undefined =>
    names.map((name) => env[name]).find(Boolean);
  const settings = type?.settings({ image, command: command.join(' '), variable });
  const shown = image.replaceAll('\0', '').slice(0, IMAGE_MAX);
  const service = {
    name: serviceName(aliases[0]!),
    kind: kind ?? 'command',
    port: ciPort,
    image: shown,
    ...settings,
  } as const;
  return { service, aliases, ciPort };
}

/** Returns the container's port, and the one at which CI's machine reaches it. */
export function portOfMapping(mapping: string): [inner: number, outer: number] {
  const [, outer, inner = 0] = /(?:(\d+):)?(\d+)(?:\/tcp)?$/.exec(mapping) ?? [];
  return [Number(inner), Number(outer ?? inner)];
}

/**
 * Returns a job whose services are all on the loopback address. Containers may share a port, and
 * these cannot, so a later one gets any free port, for which the job has `{port:NAME}`.
 */
export function withOwnPorts(
  all: readonly DeclaredService[],
  env: Variables,
  steps: readonly work.JobStep[],
): Pick<work.Job, 'services' | 'env' | 'steps'> {
  const declared = all.slice(0, SERVICES_MAX).map((entry, at) => {
    const isTaken = all.slice(0, at).some(({ ciPort }) => ciPort === entry.ciPort);
    return isTaken ? { ...entry, service: { ...entry.service, port: 0 } } : entry;
  });
  const rewrite = (text: string, name: string): string =>
    declared.reduce(
      (value, { service }) =>
        service.port === 0 ? value : value.replaceAll(portOf(service), String(service.port)),
      redirect(text, name, declared),
    );
  return {
    services: declared.map(({ service }) => service),
    env: mapVariables(env, rewrite),
    steps: steps.map((step) => ({
      ...step,
      run: rewrite(step.run, ''),
      ...(step.env && { env: mapVariables(step.env, rewrite) }),
    })),
  };
}

export function mapVariables(
  env: Variables,
  map: (value: string, name: string) => string,
): Record<string, string> {
  return Object.fromEntries(Object.entries(env).map(([name, value]) => [name, map(value, name)]));
}

export function isLoopback(host: string): boolean {
  return new RegExp(`^(?:${LOOPBACK})$`).test(host);
}

/** Rewrites the addresses in the value of the variable `name`, or in a command if that is empty. */
export function redirect(text: string, name: string, services: readonly DeclaredService[]): string {
  return services.reduce((value, { service, aliases, ciPort }) => {
    if (ciPort === 0) return value;
    const port = portOf(service);
    const alias = aliases.map(escapeRegExp).join('|');
    // MySQL's clients take `localhost` for the socket.
    const address = (host: string): string =>
      `${host === 'localhost' && service.kind !== 'mysql' ? host : '127.0.0.1'}:${port}`;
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
        new RegExp(
          String.raw`\b([a-z][\w+]*)(://(?:[^\s/@]*@)?)(${LOOPBACK}|${alias})(?=$|[/?\s"'])`,
          'g',
        ),
        (all, scheme: string, login: string, host: string) => {
          const isOwn =
            !isLoopback(host) || (type?.schemes.test(scheme) === true && ciPort === type.port);
          return isOwn ? scheme + login + address(host) : all;
        },
      )
      .replaceAll(
        new RegExp(
          String.raw`((?:\s-h ?|--host[ =]|\b(?:host|server)=)["']?)(?:${alias})(?![\w.-])`,
          'gi',
        ),
        (_, option: string) => `${option}127.0.0.1`,
      )
      .replaceAll(
        new RegExp(String.raw`((?:\s-p ?|--port[ =]|\bport=)["']?)${ciPort}\b`, 'gi'),
        (_, option: string) => option + port,
      );
  }, text);
}

function serviceName(alias: string): string {
  return (
    alias
      .replaceAll(/[^\w.-]/g, '-')
      .replace(/^[^a-z\d]+/i, '')
      .slice(0, 64) || 'service'
  );
}
