/** `skein forget --list` and `--apply`: carry the erasures over a restore. */
import { getField } from '../../../../core/kernel/index.ts';
import { applyErasures, exportErasures, type FleetErasure } from '../../../../operations/erasure-list.ts';
import { failure, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { resolveHome } from '../../../shared/home.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { clean, plural } from '../../../shared/terminal.ts';
import { readClusterAddress } from '../../cluster/address.ts';
import { readFileOrObject } from '../../commands/verify-output.ts';

const LIST_SCHEMA = 'skein.erasure-list.v1';

export async function erasureListCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const [cluster, fleet, file] = [unwrap(readClusterAddress(flags, surface)), flags.text('fleet'), flags.text('apply')];
  const home = unwrap(resolveHome(flags, surface, { create: cluster !== null }));
  const isChosen = (one: FleetErasure): boolean => fleet === null || one.fleet === fleet;
  if (file === null) {
    const document = { schema: LIST_SCHEMA, erasures: (await exportErasures(home, cluster ?? {})).filter(isChosen) };
    return { document, text: () => JSON.stringify(document, null, 2).split('\n'), exit: 0 };
  }
  const fleets = await applyErasures(
    home,
    cluster ?? {},
    parseList(file, (await readFileOrObject(surface, file))!).filter(isChosen),
  );
  const unreached = fleets.flatMap((one) => one.unreached.map((detail) => `${one.fleet}: ${detail}`));
  return {
    document: { schema: 'skein.erasures-applied.v1', fleets, unreached },
    text: (style) => [
      ...(fleets.length === 0 ? ['the list has no erasure to apply'] : []),
      ...fleets.map((one) => {
        const state = one.pending
          ? 'recorded for the first node that starts'
          : one.unreached.length === 0
            ? 'complete'
            : 'not complete';
        return `${style.paint('strong', one.fleet)}  ${plural(one.erasures, 'erasure')}: ${state}`;
      }),
      ...unreached.map((detail) => style.paint('alarm', `not erased: ${clean(detail)}`)),
    ],
    exit: unreached.length === 0 ? 0 : 1,
  };
}

function parseList(file: string, text: string): FleetErasure[] {
  const isErasure = (one: unknown): boolean =>
    /^[a-z][a-z0-9-]* [0-9a-f]{40}$/.test(
      [getField(one, 'fleet'), getField(one, 'user')].filter((part) => typeof part === 'string').join(' '),
    ) &&
    Number.isSafeInteger(getField(one, 'at')) &&
    (getField(one, 'at') as number) > 0;
  try {
    const { schema, erasures } = JSON.parse(text) as { readonly schema: unknown; readonly erasures: FleetErasure[] };
    if (schema === LIST_SCHEMA && erasures.every(isErasure)) return erasures;
  } catch {
    // Reported below.
  }
  throw failure(
    'usage',
    `${file} is not a complete list of erasures, so none was applied`,
    'skein forget --list > erasures.json',
  );
}
