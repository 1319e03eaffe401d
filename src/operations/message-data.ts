/**
 * Previews the data of listed messages, and searches that data. The search index has no message
 * data, so both read the journal, and a search reads a fixed number of messages at a time.
 * Encrypted fields are masked first, so no search can confirm a guess.
 */
import { SkeinError } from '../core/kernel/index.ts';
import { StoreError } from '../core/ports/store.ts';
import { type DataField, dataFields, summarizeFields } from '../core/structures/data-summary.ts';
import type { ListedData } from '../features/fleet/inspect/payloads.ts';
import type { Deployments } from './deployments.ts';
import { requireFleet } from './history.ts';
import type { FleetMessage, MessagePage } from './message-search.ts';

/** How many messages one request of a search reads. */
export const DATA_SEARCH_MESSAGES = 1000;
const EXCERPT_LEAD_CHARS = 40;

export interface PreviewedPage extends MessagePage {
  /** `preview` is null if the data could not be read. */
  readonly items: readonly (FleetMessage & { readonly preview: string | null })[];
}

export async function addPreviews(
  deployments: Deployments,
  page: MessagePage,
): Promise<PreviewedPage> {
  const found = await readData(deployments, page.items);
  return {
    ...page,
    items: found.map(([message, data]) => ({
      ...message,
      preview: data ? previewData(message, data) : null,
    })),
  };
}

/**
 * Keeps the messages of the page that have the text in a value of their data, ignoring case. Their
 * previews begin with it.
 */
export async function matchData(
  deployments: Deployments,
  page: MessagePage,
  text: string,
): Promise<PreviewedPage> {
  const found = await readData(deployments, page.items);
  const wanted = fold(text);
  const items = found.flatMap(([message, data]) => {
    const fields = [...dataFields(data?.data)];
    const match = fields.find(([, value]) => fold(String(value)).includes(wanted));
    if (match === undefined) return [];
    const start = fold(String(match[1])).indexOf(wanted) - EXCERPT_LEAD_CHARS;
    const excerpt: DataField =
      start > 0
        ? [match[0], `…${String(match[1]).normalize().slice(start).toWellFormed()}`]
        : match;
    return [
      {
        ...message,
        preview: summarizeFields([
          excerpt,
          ...unlistedFields(message, fields).filter((one) => one !== match),
        ]),
      },
    ];
  });
  const large = found.filter(([, data]) => data?.isLarge === true).length;
  const unread = found.filter(([, data]) => data === undefined).length;
  const notes = [
    ...page.notes,
    ...(large === 0
      ? []
      : [`Messages of over 64 KiB, of which only the small fields were searched: ${large}.`]),
    ...(unread === 0
      ? []
      : [`Messages whose data could not be read, and was not searched: ${unread}.`]),
  ];
  return { ...page, items, notes };
}

/** One line of a message's data, without the values that its row shows anyway. */
export function previewData(message: FleetMessage, { data, isLarge }: ListedData): string {
  const summary = summarizeFields(unlistedFields(message, [...dataFields(data)]));
  return isLarge && !summary.endsWith('…') ? `${summary}…` : summary;
}

/** The field `text` comes first, because it has what the user of a chat wrote. */
function unlistedFields(
  { key, user, attributes }: FleetMessage,
  fields: readonly DataField[],
): DataField[] {
  const labels = new Map<string, unknown>(Object.entries(attributes));
  const isListed = ([path, value]: DataField): boolean =>
    labels.get(path) === value ||
    (path !== 'text' && typeof value === 'string' && (value === key || value === user));
  return fields
    .filter((one) => !isListed(one))
    .toSorted(([a], [b]) => Number(b === 'text') - Number(a === 'text'));
}

async function readData(
  deployments: Deployments,
  messages: readonly FleetMessage[],
): Promise<(readonly [FleetMessage, ListedData | undefined])[]> {
  const { readMessageData } = await import('../features/fleet/inspect/payloads.ts');
  const reads = Array.from(
    Map.groupBy(messages, ({ fleet }) => fleet),
    async ([fleet, own]) => {
      try {
        const { source, outline } = await requireFleet(await deployments.forFleet(fleet), fleet);
        return [fleet, await readMessageData(source, outline.encrypted ?? [], own)] as const;
      } catch (error) {
        // A damaged journal must not hide the messages, whose data then counts as unread.
        if (!(error instanceof SkeinError || error instanceof StoreError)) throw error;
        return [fleet, new Map<string, ListedData>()] as const;
      }
    },
  );
  const byFleet = new Map(await Promise.all(reads));
  return messages.map((message) => [message, byFleet.get(message.fleet)!.get(message.id)] as const);
}

function fold(text: string): string {
  return text.normalize().toLowerCase();
}
