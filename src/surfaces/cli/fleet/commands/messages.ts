/** `skein messages`: searches the messages of running and stopped fleets. */
import { agentName } from '../../../../core/structures/plain-names.ts';
import { SkeinError } from '../../../../core/kernel/index.ts';
import type { MessageFilter } from '../../../../features/fleet/index.ts';
import { Deployments } from '../../../../operations/deployments.ts';
import {
  type FleetMessage,
  type MessagePage,
  searchEverywhere,
  searchMessages,
} from '../../../../operations/message-search.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { resolveHome, locationFromFlags } from '../../../shared/home.ts';
import { iso } from '../../../shared/iso-time.ts';
import { hideLogins, type Reply, type Surface } from '../../../shared/surface.ts';
import { clean, type Style } from '../../../shared/terminal.ts';
import { clusterSettings } from '../../deployment.ts';
import { readMessageFilter } from '../filter-flags.ts';

export async function messagesCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const [q] = flags.words;
  const filter = readMessageFilter(flags);
  const limit = flags.number('limit') ?? 50;
  if (q !== undefined && filter.q !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: 'pass either a text or --search',
      next: 'skein help messages',
    });
  }
  const page = await search(flags, surface, q === undefined ? filter : { ...filter, q }, limit);
  const { items, next } = page;
  const notes = page.notes.map(hideLogins);
  const messages = Array.from(items, (one) => ({ ...one, at: iso(one.at) }));
  return {
    document: { schema: 'skein.messages.v1', messages, more: next !== null, notes },
    text: (style) => [
      ...(items.length === 0
        ? ['no message matches']
        : items.flatMap((one) => messageLines(one, style))),
      ...(next === null ? [] : ['more messages match: raise --limit, or add a filter']),
      ...notes.map((note) => clean(note)),
    ],
    exit: page.isComplete ? 0 : 1,
  };
}

async function search(
  flags: Parsed,
  surface: Surface,
  filter: MessageFilter,
  limit: number,
): Promise<MessagePage> {
  const fleet = flags.text('fleet');
  const cluster = clusterSettings(flags, surface);
  const home = unwrap(resolveHome(flags, surface, { create: cluster.store !== undefined }));
  const deployments = new Deployments({
    ...locationFromFlags(flags, surface),
    home,
    cluster,
    create: true,
  });
  try {
    if (fleet === null) return await searchEverywhere(deployments, filter, { limit });
    return await searchMessages(await deployments.forFleet(fleet), fleet, filter, { limit });
  } catch (error) {
    throw error instanceof SkeinError
      ? new ProblemError({ kind: 'missing', what: error.message, next: 'skein status' })
      : error;
  } finally {
    await deployments.close();
  }
}

function messageLines(message: FleetMessage, style: Style): string[] {
  const { id, state, fleet, agent, at, name, user, key, idempotencyKey, attributes, error } =
    message;
  const own = Object.entries({
    id: name,
    user,
    key: key === user ? null : key,
    'idempotency key': idempotencyKey,
  });
  const labels = [
    ...own.filter(([, value]) => value !== null).map((pair) => pair.join(' ')),
    ...Object.entries(attributes).map((pair) => pair.join('=')),
  ];
  const time = style.paint('dim', iso(at).slice(0, 19).replace('T', ' '));
  return [
    `${id}  ${style.paint(state === 'failed' ? 'alarm' : 'strong', state.padEnd(9))}  ${time}  ${clean(`${fleet}/${agentName(agent)}`)}`,
    ...(labels.length === 0 ? [] : [`  ${clean(labels.join(', '))}`]),
    ...(error === null ? [] : [`  ${style.paint('dim', clean(error))}`]),
  ];
}
