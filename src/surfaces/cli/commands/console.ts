/** `skein console`: serves the HTTP API and the console for a state directory or a cluster. */
import { existsSync } from 'node:fs';
import { isLoopback, makeHome } from '../../../platform/index.ts';
import { monitoringMount } from '../../http/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { startApiServer } from '../api-server.ts';
import { listenOf } from '../config/config.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const listen = listenOf(flags, 0);
  if (!listen.ok) return fail(surface, json, listen.problem);
  const home = homeOf(flags, surface, { create: flags.text('home') === null });
  if (!home.ok) return fail(surface, json, home.problem);
  // The token's file must be ignored by git.
  if (existsSync(home.value)) makeHome(home.value);
  const mounts = [monitoringMount(isLoopback(listen.value.host) && flags.text('public-url') === null)];
  const served = await startApiServer('console', flags, surface, { ...listen.value, home: home.value, mounts });
  if (!served.ok) return fail(surface, json, served.problem);
  const { url } = served.value;
  const stopped = new Promise<void>((resolve) => surface.onSignal(() => resolve()));
  emit(surface, json, { schema: 'skein.console.v1', url }, (style) => [
    style.paint('strong', url),
    style.paint(
      'dim',
      `open this URL in a browser${url.includes('#k=') ? '; anyone who has it can approve and halt work' : ' and sign in'}. Press Ctrl-C to stop`,
    ),
  ]);
  await stopped;
  await served.value.close();
  return 0;
}
