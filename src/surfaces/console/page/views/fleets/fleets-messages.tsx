/** The Messages tab of a fleet, and the form that sends a message. */
import {
  Action,
  Empty,
  endpoint,
  Json,
  link,
  Load,
  navigate,
  post,
  Select,
  useAllPages,
  usePaged,
  useState,
  type View,
  type ViewProps,
} from '../../ui.ts';
import { CancelMessages, DeadLetterActions } from './bulk-actions.tsx';
import { type Fleet, messageLink, notices, shortType, whyUnreachable } from './fleets-parts.tsx';
import { DataSearch, NoIndexedMatch } from '../search/search-data.tsx';
import { FilterBar, StateFilter, useFilter } from '../search/search-filters.tsx';
import { MessageTable, userLink } from '../search/search-results.tsx';

const FINAL_STATES: ReadonlySet<string> = new Set(['completed', 'failed', 'cancelled']);

export function Messages({
  name,
  fleet,
}: {
  readonly name: string;
  readonly fleet?: Fleet;
  readonly query?: ViewProps['query'];
}): View {
  const filter = useFilter('state');
  const { state: _, ...deadLetterFilter } = { ...filter, fleet: name };
  const messages = usePaged(
    endpoint('/fleets/{fleet}/messages', { ...filter, fleet: name, preview: true }),
    { pace: 'live' },
  );
  const rows = messages.data?.items ?? [];
  const agents = fleet?.agents ?? [];
  const types = [...new Set(agents.flatMap(({ inputs }) => inputs))].toSorted();
  // Show the short names of the contract types, unless two of them would be the same.
  const typeLabel = new Set(types.map(shortType)).size === types.length ? shortType : String;
  const actions = (
    <>
      {filter.user !== undefined && <a href={userLink(name, filter.user)}>Open this user’s page</a>}
      {(filter.state === 'failed' || rows.some(({ deadLetter }) => deadLetter !== null)) && (
        <>
          <a href={link('/dead-letters', deadLetterFilter)}>Group by cause</a>
          <DeadLetterActions action="retry" label="Retry matching…" filter={deadLetterFilter} />
        </>
      )}
      {rows.some(({ state }) => !FINAL_STATES.has(state)) && (
        <CancelMessages fleet={name} filter={filter} disabled={whyUnreachable(fleet)} />
      )}
    </>
  );
  return (
    <>
      <FilterBar filter={filter} shown={['agent', 'type']} actions={actions}>
        <StateFilter />
        <Select
          label="Agent"
          param="agent"
          options={[['', 'Any'], ...agents.map((agent) => agent.name)]}
        />
        <Select
          label="Type"
          param="type"
          options={[['', 'Any'], ...types.map((type) => [type, typeLabel(type)] as const)]}
        />
      </FilterBar>
      {notices(messages.data?.notes)}
      <MessageTable
        paged={messages}
        empty={
          filter.q !== undefined ? (
            <NoIndexedMatch />
          ) : (
            <Empty
              title={Object.keys(filter).length > 0 ? 'No message matches' : 'No messages yet'}
            >
              {filter.state === 'failed'
                ? 'A message that was retried is listed under its present state.'
                : undefined}
            </Empty>
          )
        }
      />
      <DataSearch filter={filter} fleet={name} indexed={messages} />
    </>
  );
}

export function SendMessage({ fleet }: { readonly fleet: Fleet }): View {
  // `Action` passes a comment, which this dialog does not have, and the values of the inputs in
  // `SendFields`.
  const send = async (
    _: string,
    { contract = '', data = '', key = '' }: Readonly<Record<string, string>>,
  ): Promise<void> => {
    const body = { contract, data: parseJson(data) };
    const { id } = await post(
      '/fleets/{fleet}/messages',
      { fleet: fleet.name },
      body,
      key === '' ? {} : { 'idempotency-key': key },
    );
    navigate(messageLink(fleet.name, id));
  };
  const confirm = {
    title: `Send a message to ${fleet.name}`,
    body: <SendFields fleet={fleet.name} />,
    draft: `send ${fleet.name}`,
  };
  return (
    <Action
      label="Send…"
      role="operator"
      kind="primary"
      disabled={whyUnreachable(fleet)}
      confirm={confirm}
      run={send}
      done="Sent"
    />
  );
}

function SendFields({ fleet }: { readonly fleet: string }): View {
  const contracts = useAllPages(endpoint('/fleets/{fleet}/contracts', { fleet, limit: 500 }));
  const [chosen, choose] = useState('');
  const fields = ({ items }: NonNullable<typeof contracts.data>): View => {
    // Only the fleet's inputs and the contracts that its agents offer to callers can be sent.
    const accepted = items.filter(
      ({ roles }) => roles.includes('input') || roles.includes('offer'),
    );
    const current = accepted.find(({ type }) => type === chosen) ?? accepted[0];
    return (
      <div class="stack">
        <label class="field">
          Contract
          <select
            name="contract"
            onChange={(event: Event) => choose((event.target as HTMLSelectElement).value)}
          >
            {accepted.map(({ type }) => (
              <option value={type} selected={type === current?.type}>
                {type}
              </option>
            ))}
          </select>
        </label>
        <details>
          <summary>Schema</summary>
          <Json label="Schema" value={current?.schema} />
        </details>
        <label class="field">
          Data (JSON)
          <textarea name="data" class="mono" rows={6} required />
        </label>
        <label class="field">
          Idempotency key (optional)
          <input name="key" pattern="[ -~]*" title="ASCII characters only" />
        </label>
      </div>
    );
  };
  return <Load of={contracts}>{fields}</Load>;
}

/**
 * Parses the JSON that the user typed. Rejects a number that JavaScript would round, because the
 * fleet would then get different data.
 */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text, (_, value: unknown) => {
      if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER) {
        throw new RangeError('a number is too large to be exact');
      }
      return value;
    });
  } catch (cause) {
    throw new Error(`The data cannot be read as JSON: ${(cause as Error).message}`, { cause });
  }
}
