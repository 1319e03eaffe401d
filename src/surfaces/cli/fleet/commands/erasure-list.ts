/** `skein forget --list`, `--apply` and `--none`: carry the erasures over a restore. */
import { plural } from '../../../../core/kernel/plural.ts';
import { getField } from '../../../../core/kernel/index.ts';
import {
  applyErasures,
  emptyErasureList,
  type ErasureList,
  exportErasures,
} from '../../../../operations/erasure-list.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { resolveHome } from '../../../shared/home.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { readClusterAddress } from '../../cluster/address.ts';
import { readFileOrObject } from '../../commands/verify-output.ts';

const LIST_SCHEMA = 'skein.erasure-list.v1';

export async function erasureListCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const cluster = unwrap(readClusterAddress(flags, surface));
  const fleet = flags.text('fleet');
  const file = flags.text('apply');
  const home = unwrap(resolveHome(flags, surface, { create: cluster !== null }));
  if (flags.on('list')) {
    const document = { schema: LIST_SCHEMA, ...(await exportErasures(home, cluster ?? {}, fleet)) };
    // The output is usually redirected to a file.
    for (const detail of document.unreached) {
      surface.stderr.write(`the list is incomplete: ${clean(detail)}\n`);
    }
    return {
      document,
      text: () => JSON.stringify(document, null, 2).split('\n'),
      exit: document.unreached.length === 0 ? 0 : 4,
    };
  }
  const list =
    file === null
      ? { ...(await emptyErasureList(home, cluster ?? {}, fleet)), gaps: [] }
      : parseList(file, (await readFileOrObject(surface, file))!);
  if (file === null && cluster?.store === undefined && list.embedded.length === 0) {
    throw new ProblemError({
      kind: 'usage',
      what: `no restored fleet in ${home} waits for a list of erasures`,
      next: 'for a restored cluster, run skein forget --none --store URL',
    });
  }
  const fleets = await applyErasures(home, cluster ?? {}, list, fleet);
  const unreached = [
    ...list.gaps,
    ...fleets.flatMap((one) => one.unreached.map((detail) => `${one.fleet}: ${detail}`)),
  ];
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
        const chats = one.chats === 0 ? '' : `, ${one.chats} of chats`;
        const revocations =
          one.revocations === 0 ? '' : `, ${plural(one.revocations, 'revocation')}`;
        return `${style.paint('strong', one.fleet)}  ${plural(one.erasures, 'erasure')} of users, ${one.memories} of memories${chats}${revocations}: ${state}`;
      }),
      ...unreached.map((detail) => style.paint('alarm', `not erased: ${clean(detail)}`)),
    ],
    exit: unreached.length === 0 ? 0 : 1,
  };
}

function parseList(file: string, text: string): ErasureList & { readonly gaps: readonly string[] } {
  const isErasure = (one: unknown): boolean =>
    /^[a-z][a-z0-9-]* [0-9a-f]{40}$/.test(
      [getField(one, 'fleet'), getField(one, 'user')]
        .filter((part) => typeof part === 'string')
        .join(' '),
    ) &&
    Number.isSafeInteger(getField(one, 'at')) &&
    (getField(one, 'at') as number) > 0;
  const matches = (pattern: RegExp, value: unknown): boolean =>
    typeof value === 'string' && pattern.test(value);
  const isCluster = ({ fleet, memories }: ErasureList['clusters'][number]): boolean =>
    matches(/^[a-z][a-z0-9-]*$/, fleet) &&
    memories.every((id) => matches(/^[0-9a-f]{16}\.[0-9a-z]{1,7}$/, id));
  const isChat = (note: ErasureList['chats'][number]): boolean =>
    isErasure(note) &&
    matches(/^[0-9a-f]{64}$/, note.chat) &&
    note.ids.length > 0 &&
    note.ids.every((id) => matches(/^[0-9a-f]{32}$/, id)) &&
    note.states.every((hash) => matches(/^[0-9a-f]{40}$/, hash));
  const isRevocation = ({ fleet, key, members, at }: ErasureList['revocations'][number]): boolean =>
    matches(/^[a-z][a-z0-9-]*$/, fleet) &&
    Number.isSafeInteger(at) &&
    at > 0 &&
    members.concat(key).every((part) => matches(/^\P{Cc}{1,500}$/u, part));
  try {
    const list = JSON.parse(text) as Pick<ErasureList, 'erasures'> &
      Partial<ErasureList> & { readonly schema: unknown; readonly unreached?: readonly unknown[] };
    const {
      schema,
      erasures,
      chats = [],
      revocations = [],
      embedded = [],
      clusters = [],
      unreached = [],
    } = list;
    if (
      schema === LIST_SCHEMA &&
      erasures.every(isErasure) &&
      chats.every(isChat) &&
      revocations.every(isRevocation) &&
      embedded.every((name) => typeof name === 'string') &&
      clusters.every(isCluster)
    ) {
      const gaps = unreached.map((gap) => `the list is incomplete: ${String(gap)}`);
      return { erasures, chats, revocations, embedded, clusters, gaps };
    }
  } catch {
    // Reported below.
  }
  throw new ProblemError({
    kind: 'usage',
    what: `${file} is not a complete list of erasures, so none was applied`,
    next: 'skein forget --list > erasures-$(date -u +%FT%H%M%S).json',
  });
}
