/**
 * `skein models serve`: load-balances the user's model servers behind one address, until a signal
 * stops it.
 */
import { plural } from '../../../core/kernel/plural.ts';
import type { ModelServers, ModelsOptions } from '../../../features/models/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { type Address, LOOPBACK, type Pair } from '../../shared/flag-types.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { Painter } from '../run/progress.ts';
import { type Reply, streamStyle, type Surface } from '../../shared/surface.ts';
import { clip, type Style, symbol } from '../../shared/terminal.ts';

const EXAMPLE = 'skein models serve http://gpu1:8000 http://gpu2:8000';
const PORT = 4321;
const SERVERS_MAX = 64; // each gets a health check every five seconds
const REPAINT_MS = 1_000;

export async function modelsCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const usageError = (what: string, next = EXAMPLE): Error =>
    new ProblemError({ kind: 'usage', what, next });
  const [what = 'nothing', ...addresses] = flags.words;
  if (what !== 'serve') {
    throw usageError(`expected "serve" and the URLs of your model servers, got ${what}`);
  }
  if (addresses.length === 0 || addresses.length > SERVERS_MAX) {
    throw usageError(`serve needs the URLs of 1 to ${SERVERS_MAX} model servers`);
  }
  const servers: URL[] = [];
  for (const address of addresses) {
    const url = URL.parse(address);
    if (url === null || !['http:', 'https:'].includes(url.protocol)) {
      throw usageError(`invalid model server URL "${address}": expected http:// or https://`);
    }
    // Server URLs are printed, so they must not hold secrets. The API key is sent with each request
    // instead.
    if (url.username !== '' || url.password !== '' || url.search !== '') {
      throw usageError(
        'a model server URL must not contain credentials or a query string',
        'send the API key with each request; it is forwarded to the server',
      );
    }
    servers.push(url);
  }
  const { host, port } = flags.value<Address>('listen') ?? { host: LOOPBACK, port: PORT };
  const atOnce = flags.number('at-once') ?? 32;
  const admission = unwrap(readAdmissionOptions(flags, servers.length));

  const { openModels } = await import('../../../features/models/index.ts');
  let models: ModelServers;
  try {
    models = await openModels({ servers, host, port, atOnce, ...admission });
  } catch (error) {
    const { message, missingOption } = error as Error & { readonly missingOption?: string };
    const flag = missingOption === 'kvBudget' ? '--kv-budget 131072' : '--listen 0';
    throw new ProblemError({ kind: 'missing', what: message, next: `${EXAMPLE} ${flag}` });
  }
  const url = `${models.address}/v1`;
  const style = streamStyle(surface, surface.stderr);
  if (surface.stderr.isTTY) {
    const exposureWarning =
      host === LOOPBACK
        ? []
        : [style.paint('alarm', 'anyone who can reach this address can use your model servers')];
    const use = `SKEIN_MODEL_BASE_URL=${url} skein run --agent model:openai-compatible/NAME, or OPENAI_BASE_URL`;
    surface.stderr.write(
      `${[style.paint('strong', url), style.paint('dim', use), ...exposureWarning].join('\n')}\n`,
    );
  } else {
    surface.stderr.write(
      `${JSON.stringify({ schema: 'skein.models-up.v1', url, pid: process.pid })}\n`,
    );
  }

  const painter = new Painter((text) => surface.stderr.write(text));
  const paint = (): void => painter.paint([], [modelsLine(models, style)]);
  const stopPainting = surface.stderr.isTTY ? surface.every(REPAINT_MS, paint) : () => {};
  // The first signal lets running requests finish, and a second one aborts them.
  await nextSignal(surface);
  const secondSignal = nextSignal(surface);
  const running = models.servers().reduce((all, server) => all + server.running, models.waiting());
  if (running > 0 && surface.stderr.isTTY) {
    painter.paint([`finishing ${plural(running, 'request')}; press Ctrl-C again to abort`], []);
  }
  await Promise.race([models.drain(), secondSignal]);
  stopPainting();
  if (surface.stderr.isTTY) painter.clear();
  const all = models.servers();
  const sums = sumServerCounters(models);
  await models.close();
  const document = {
    schema: 'skein.models.v1',
    url,
    ...sums,
    refused: models.refused(),
    servers: all,
  };
  return { document, text: (outputStyle) => [modelsLine(models, outputStyle)] };
}

/**
 * Reads `--kv-budget` and `--weight`, which control when a request is admitted to a server. The
 * budget is the number of tokens that may be reserved in a server's KV (attention) cache.
 */
function readAdmissionOptions(
  flags: Parsed,
  servers: number,
): Outcome<Pick<ModelsOptions, 'kvBudget' | 'weights'>> {
  const budgets = flags.values<number | 'auto'>('kv-budget');
  if (budgets.length === 0) return { ok: true, value: {} };
  if (budgets.length !== 1 && budgets.length !== servers) {
    return usage(
      `--kv-budget is given ${budgets.length} times for ${plural(servers, 'server')}`,
      'give it once for all servers, or once for each',
    );
  }
  const weights = Object.fromEntries(flags.values<Pair<number>>('weight'));
  return { ok: true, value: { kvBudget: budgets.length === 1 ? budgets[0]! : budgets, weights } };
}

function nextSignal(surface: Surface): Promise<void> {
  return new Promise((resolve) => {
    const stopListening = surface.onSignal(() => {
      stopListening();
      resolve();
    });
  });
}

/**
 * The counters of all servers. `gone` counts the requests that found a server unreachable, and
 * `uncounted` the responses without token counts.
 */
type Totals = Record<
  'done' | 'failed' | 'gone' | 'promptTokens' | 'cachedTokens' | 'expectedTokens' | 'uncounted',
  number
>;

function sumServerCounters(models: ModelServers): Totals {
  const sums: Totals = {
    done: 0,
    failed: 0,
    gone: 0,
    promptTokens: 0,
    cachedTokens: 0,
    expectedTokens: 0,
    uncounted: 0,
  };
  for (const server of models.servers()) {
    for (const name of Object.keys(sums) as (keyof Totals)[]) sums[name] += server[name];
  }
  return sums;
}

const formatCount = (count: number): string => count.toLocaleString('en');

/**
 * A one-line summary of the servers' health, load and prompt caching. `cachedTokens` is what the
 * servers reported as cached. `expectedTokens` is an estimate for the responses that did not report
 * it.
 */
export function modelsLine(models: ModelServers, style: Style): string {
  const servers = models.servers();
  const down = servers.filter(({ state }) => state === 'down');
  const { done, promptTokens, cachedTokens, expectedTokens, uncounted } = sumServerCounters(models);
  const running = servers.reduce((all, each) => all + each.running, 0);
  const saved = cachedTokens + expectedTokens;
  const share = `${Math.round((saved * 100) / promptTokens)} %${cachedTokens === 0 ? ', estimated' : ''}`;
  const tokens = (name: 'kvBudget' | 'kvReserved'): number =>
    servers.reduce((all, each) => all + (each[name] ?? 0), 0);
  const parts = [
    `${servers.length - down.length}/${servers.length} servers`,
    `${running} running`,
    models.waiting() > 0 ? `${models.waiting()} waiting` : '',
    tokens('kvBudget') > 0
      ? `${formatCount(tokens('kvReserved'))} of ${formatCount(tokens('kvBudget'))} KV tokens reserved`
      : '',
    `${done} answered`,
    promptTokens > 0
      ? `${formatCount(saved)} of ${formatCount(promptTokens)} prompt tokens were cached (${share})`
      : '',
    uncounted > 0 ? `${plural(uncounted, 'response')} without token counts` : '',
  ].filter((part) => part !== '');
  const line = clip(style, parts.join('  '), style.width);
  if (down.length === 0) return line;
  const downNotice = clip(
    style,
    `${symbol(style, 'open')} ${down.map(({ server }) => server).join(', ')} down  `,
    style.width,
  );
  return (
    style.paint('alarm', downNotice) +
    clip(style, parts.join('  '), Math.max(0, style.width - downNotice.length))
  );
}
