/**
 * Writes the shell code that starts a job's services, sets its variables and runs its earlier
 * steps. It runs in the program's own sandbox and process group. The services therefore share its
 * network and its limits, and end with it, however it ends.
 *
 * The variables are set by this code, and not in the environment of the process: a change can edit
 * CI's variables, and one such as LD_PRELOAD would act on the programs that set up the sandbox.
 */
import type { work } from '../../../contracts/index.ts';
import { singleQuoted as quoted } from '../../../../../core/kernel/shell-quote.ts';
import { type Instance, SERVICE_TYPES, serviceTitle } from './service-table.ts';

export interface JobStart {
  readonly job: work.CheckJob;
  readonly instances: readonly (Instance & { readonly template: string | null })[];
  /** The top of the checkout. */
  readonly root: string;
  /** Holds the directories of the instances, and the file `failed` if one of them did not start. */
  readonly directory: string;
  /** The names of the variables that the program has in any case. */
  readonly given: ReadonlySet<string>;
  /** If set, the program starts even without a service. */
  readonly isOptional: boolean;
  /** See `JobSettings`. */
  readonly archives?: string | undefined;
}

/** Each try takes at least 50 ms. */
const READY_TRIES_MAX = 1200;
const LOG_LINES = 8;
const STEP_LINES = 60;

/**
 * PostgreSQL refuses root, and the sandbox forbids changing user. In a user namespace without a
 * mapping, the process and root's files both appear as `nobody`. Where that is forbidden there is
 * no sandbox either, and the user can change.
 */
export const AS_USER: string = `skein_as_user() {
  if [ "$(id -u)" != 0 ]; then "$@"
  elif unshare --user true 2>/dev/null; then unshare --user "$@"
  else chmod 711 .. && chown -R 65534:65534 . && setpriv --reuid=65534 --regid=65534 --clear-groups "$@"
  fi
}`;

/** Prints "listening" once the port accepts a connection. */
const AWAIT_PORT = `const attempt = () => require('net').connect(process.argv[1], 'localhost')
  .on('connect', () => { console.log('skein: listening'); process.exit(); }).on('error', () => setTimeout(attempt, 50)); attempt();`;

export function jobScript(start: JobStart): string {
  const { job, instances, root, directory, given } = start;
  const exports = (env: Readonly<Record<string, string>> = {}): string[] =>
    Object.entries(env).flatMap(([name, value]) =>
      given.has(name) ? [] : `export ${name}=${quoted(withPorts(value, instances))}`,
    );

  // A client would otherwise use the socket of the user's own server.
  const sockets = instances.flatMap(({ service, directory: own }) =>
    service.kind === 'mysql' ? exports({ MYSQL_UNIX_PORT: `${own}/socket` }) : [],
  );
  const clients = instances.flatMap(({ service, program }) =>
    service.kind === 'command'
      ? []
      : `export PATH="$PATH":${quoted(program.replace(/\/[^/]+$/, ''))}`,
  );
  const steps = job.before.map(({ command, directory: place, env, isRequired }) => {
    const log = quoted(`${directory}/step.log`);
    const inPlace = [
      `cd ${quoted(`${root}/${place}`)} || exit`,
      'PATH=$PWD/node_modules/.bin:$PATH',
      ...exports(env),
    ];
    const report = `printf 'Error: the earlier step failed: %s\\n' ${quoted(command)}; tail -n ${STEP_LINES} ${log}`;
    return `(${inPlace.join('; ')}; exec /bin/sh -c ${quoted(withPorts(command, instances))}) </dev/null >${log} 2>&1 ||
  { { ${report}; } >&2; ${isRequired === true ? 'exit 1' : ':'}; }`;
  });

  return [
    AS_USER,
    ...instances.flatMap((instance) =>
      instance.service.kind === 'command' ? [] : launch(instance, start),
    ),
    ...exports(job.env),
    ...sockets,
    ...clients,
    ...instances.flatMap((instance) =>
      instance.service.kind === 'command' ? [] : awaitReady(instance, start),
    ),
    // A user's own service may need the others.
    ...instances.flatMap((instance) =>
      instance.service.kind === 'command'
        ? [launch(instance, start), awaitReady(instance, start)]
        : [],
    ),
    ...steps,
    '',
  ].join('\n');
}

export function withPorts(text: string, instances: readonly Instance[]): string {
  const port = (name: string): number | undefined =>
    instances.find(({ service }) => service.name === name)?.port;
  return text.replaceAll(/\{port:([\w.-]+)\}/g, (all, name: string) => String(port(name) ?? all));
}

/**
 * The outer subshell ends at once, so that the server is no child of the program, which might wait
 * for all of its children.
 */
function launch(instance: JobStart['instances'][number], { root, archives }: JobStart): string {
  const { service, directory, template, port } = instance;
  const own = quoted(directory);
  const archive = quoted(archives === undefined ? '' : `${archives}/${service.name}.tgz`);
  const copy = `if [ -e ${archive} ]; then tar -xozf ${archive}; else cp -R ${quoted(template ?? '')} data; fi && chmod 700 data`;
  const commands =
    service.kind === 'command'
      ? [
          `{ ${quoted(process.execPath)} -e ${quoted(AWAIT_PORT)} ${port} & }`,
          `cd ${quoted(root)}`,
          `PORT=${port} TMPDIR=${own} /bin/sh -c ${quoted(service.command!.replaceAll('{port}', String(port)))}`,
        ]
      : [
          `cd ${own} && export LC_ALL=C TZ=${quoted(service.timezone ?? 'UTC')}`,
          ...(template === null ? [] : [copy]),
          SERVICE_TYPES[service.kind].start(instance),
        ];
  return `: >${own}/log; ( { ${commands.join(' && ')}; : >${own}/ended; } </dev/null >>${own}/log 2>&1 & )`;
}

function awaitReady(instance: Instance, { directory, isOptional }: JobStart): string {
  const { service } = instance;
  const own = quoted(instance.directory);
  const type = service.kind === 'command' ? undefined : SERVICE_TYPES[service.kind];
  const report = `printf '%s did not start:\\n' ${quoted(serviceTitle(service))}; tail -n ${LOG_LINES} ${own}/log`;
  const fail = isOptional
    ? `{ ${report}; } >&2; break`
    : `{ ${report}; } >${quoted(`${directory}/failed`)}; exit 125`;
  return `skein_tries=0
until grep -q ${quoted(type?.ready ?? 'skein: listening')} ${own}/log; do
  skein_tries=$((skein_tries + 1))
  if [ -e ${own}/ended ] || [ $skein_tries -gt ${READY_TRIES_MAX} ]; then ${fail}; fi
  sleep 0.05
done
{ ${type?.afterStart?.(instance) ?? ':'}; } >/dev/null 2>&1`;
}
