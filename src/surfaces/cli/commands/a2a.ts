/** `skein a2a`: accepts tasks over the Agent2Agent protocol until it receives a signal. */
import { randomBytes } from 'node:crypto';
import { isUnspecified, serveA2a } from '../../a2a/index.ts';
import { flagsOfRun } from '../../shared/calls.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { plural } from '../../shared/terminal.ts';
import { listenOf } from '../config/config.ts';
import { exposedFleet } from '../exposed-fleet.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const listen = listenOf(flags, 0);
  if (!listen.ok) return fail(surface, json, listen.problem);
  const publicUrl = flags.text('public-url');
  if (publicUrl !== null && !/^https?:$/.test(URL.parse(publicUrl)?.protocol ?? ''))
    return fail(surface, json, usage(`--public-url takes an http or https URL, not "${publicUrl}"`, 'skein help a2a').problem);
  if (publicUrl !== null && isUnspecified(publicUrl))
    return fail(
      surface,
      json,
      usage(`no client can connect to --public-url ${publicUrl}`, "pass this machine's name or address").problem,
    );
  const runFlags = flagsOfRun(flags);
  if (flags.text('fleet') !== null && runFlags.length > 0)
    return fail(
      surface,
      json,
      usage(`--fleet starts no runs, so ${runFlags[0]!.split('=')[0]} does not apply`, 'skein help a2a').problem,
    );
  const exposed = await exposedFleet('a2a', flags, surface);
  if (!exposed.ok) return fail(surface, json, exposed.problem);
  const fleet = exposed.value?.client;
  const here = fleet === undefined ? await surface.openFleet(surface.cwd) : null;
  if (here?.ok === false) return fail(surface, json, here.problem);
  const token = surface.env['SKEIN_A2A_TOKEN'] || randomBytes(24).toString('base64url'); // no client could send an empty token
  const server = await serveA2a({
    ...listen.value,
    ...(here === null ? { fleet: fleet! } : { repository: here.value.repository, cwd: surface.cwd, runFlags }),
    version: surface.versions.skein,
    publicUrl,
    token,
  });
  if (!server.ok) return fail(surface, json, server.problem);
  const { url, waiting } = server.value;
  emit(surface, json, { schema: 'skein.a2a.v1', url, token, waiting }, (style) => [
    `${style.paint('strong', url)}  token ${token}`,
    ...(waiting === 0 ? [] : [`resuming ${plural(waiting, 'unfinished task')}`]),
    style.paint(
      'dim',
      `accepting tasks until Ctrl-C; each task becomes ${fleet ? `a message of the fleet ${fleet.fleet}` : 'a run with its own branch'}`,
    ),
  ]);
  await new Promise<void>((resolve) => surface.onSignal(() => resolve()));
  await server.value.close();
  await exposed.value?.close();
  return 0;
}
