/** `skein a2a`: accepts tasks over the Agent2Agent protocol until it receives a signal. */
import { randomBytes } from 'node:crypto';
import { plural } from '../../../core/kernel/plural.ts';
import { isUnspecified, serveA2a } from '../../a2a/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { runFlagArguments } from '../../shared/calls.ts';
import { type Address, LOOPBACK } from '../../shared/flag-types.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { exposedFleet } from '../exposed-fleet.ts';

export async function a2aCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const listen = flags.value<Address>('listen') ?? { host: LOOPBACK, port: 0 };
  const publicUrl = flags.text('public-url');
  if (publicUrl !== null && isUnspecified(publicUrl)) {
    throw new ProblemError({
      kind: 'usage',
      what: `no client can connect to --public-url ${publicUrl}`,
      next: "pass this machine's name or address",
    });
  }
  const runFlags = runFlagArguments(flags);
  if (flags.text('fleet') !== null && runFlags.length > 0) {
    throw new ProblemError({
      kind: 'usage',
      what: `--fleet starts no runs, so ${runFlags[0]!.split('=')[0]} does not apply`,
      next: 'skein help a2a',
    });
  }
  const exposed = unwrap(await exposedFleet('a2a', flags, surface));
  const fleet = exposed?.client;
  const runs = fleet === undefined ? await surface.openRuns(surface.cwd) : null;
  if (runs?.ok === false) throw new ProblemError(runs.problem);
  // An empty variable counts as unset: no client could send it.
  const token = surface.env['SKEIN_A2A_TOKEN'] || randomBytes(24).toString('base64url');
  const server = unwrap(
    await serveA2a({
      ...listen,
      ...(runs === null
        ? { fleet: fleet! }
        : { repository: runs.value.repository, cwd: surface.cwd, runFlags }),
      version: surface.versions.skein,
      publicUrl,
      token,
    }),
  );
  const { url, waiting } = server;
  emit(surface, json, { schema: 'skein.a2a.v1', url, token, waiting }, (style) => [
    `${style.paint('strong', url)}  token ${token}`,
    ...(waiting === 0 ? [] : [`resuming ${plural(waiting, 'unfinished task')}`]),
    style.paint(
      'dim',
      `accepting tasks until Ctrl-C; each task becomes ${fleet ? `a message of the fleet ${fleet.fleet}` : 'a run with its own branch'}`,
    ),
  ]);
  await new Promise<void>((resolve) => surface.onSignal(() => resolve()));
  await server.close();
  await exposed?.close();
  return 0;
}
