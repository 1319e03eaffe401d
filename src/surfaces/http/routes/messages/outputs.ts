/**
 * The route that streams a fleet's output log (the numbered messages that its agents emit to the
 * outside) as server-sent events. The cursor is the number of the last output that the client has
 * seen. The server does not store it.
 */
import type { FleetConnection } from '../../../../features/fleet/client/connection.ts';
import type { FleetClient } from '../../../../features/fleet/index.ts';
import { SkeinError } from '../../../../core/kernel/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import type { LoggedOutput } from '../../../../features/fleet/subscriptions.ts';
import { askFleet, ContractName, FleetParams, resolveContractType } from '../../fleet-requests.ts';
import { type Route, streamRoute } from '../../route.ts';

type FlowStatus = Awaited<ReturnType<FleetClient['status']>>;
type Outputs = readonly LoggedOutput[];

export const OUTPUT_ROUTES: readonly Route[] = [
  streamRoute({
    id: 'streamOutputs',
    method: 'GET',
    path: '/fleets/:fleet/outputs',
    summary: "Follow a fleet's outputs",
    role: 'viewer',
    params: FleetParams,
    query: Type.Object({
      after: Type.Optional(
        Type.Integer({
          minimum: 0,
          description: '0 starts at the earliest stored output. Default: only new ones',
        }),
      ),
      contract: Type.Optional(Type.Array(ContractName)),
    }),
    headers: Type.Object({
      'last-event-id': Type.Optional(
        Type.Integer({ minimum: 0, description: 'Takes precedence over after' }),
      ),
    }),
    response: Type.Object({
      number: Type.Integer(),
      id: Type.String(),
      type: Type.String(),
      time: Type.String({ format: 'date-time' }),
      correlation: Type.String({ description: 'The id of the input that caused it' }),
      data: Type.Unknown(),
    }),
    async handle({ context, params, query, headers, signal }) {
      const fleet = await context.fleet(params.fleet);
      const types = await Promise.all(
        (query.contract ?? []).map((typeOrName) =>
          resolveContractType(fleet, 'outputs', typeOrName),
        ),
      );
      const lastEventId = headers['last-event-id'];
      const storedRange = async (): Promise<FlowStatus['outputs']> =>
        (await askFleet(fleet, { op: 'status' }, signal)).outputs;
      // The stream starts after the first of these that applies:
      // - the output in the `Last-Event-ID` header;
      // - the output in the `after` parameter, where 0 means from the oldest one stored;
      // - the newest output.
      let cursor =
        lastEventId ??
        (query.after === 0
          ? Math.max(0, (await storedRange()).first - 1)
          : (query.after ?? (await storedRange()).last));
      let page = refuseGap(
        await askFleet(fleet, { op: 'read', after: cursor, wait: false }, signal),
        cursor,
      );
      return (async function* () {
        // An event with only an id advances the client's cursor, from which it would reconnect. One
        // is sent at the start. Another is sent whenever the contract filter drops the last output
        // of a page.
        yield { id: cursor };
        for (; !signal.aborted; page = refuseGap(await nextPage(fleet, cursor), cursor)) {
          for (const { number, message } of page) {
            const { id, type, time, correlation, data } = message;
            cursor = number;
            if (types.length === 0 || types.includes(type)) {
              yield {
                id: number,
                data: { number, id, type, time: new Date(time).toISOString(), correlation, data },
              };
            } else if (number === page.at(-1)!.number) {
              yield { id: number };
            }
          }
        }
      })();
    },
  }),
];

/**
 * Returns the page if it continues directly after `cursor`, and throws if retention has deleted
 * outputs in between. A gap left by erasure is not an error. The output after such a gap has the
 * field `follows`, with the number of the output before the gap.
 */
function refuseGap(page: Outputs, cursor: number): Outputs {
  // The number at which the page starts, counting any erased outputs before it. An empty page has
  // no gap.
  const first = (page[0]?.follows ?? (page[0]?.number ?? cursor + 1) - 1) + 1;
  if (first === cursor + 1) return page;
  throw new SkeinError(
    'outputs-expired',
    `outputs ${cursor + 1} to ${first - 1} were deleted by retention: continue with after=${first - 1}`,
  );
}

const reads = new WeakMap<FleetConnection, Map<number, Promise<Outputs>>>();

/**
 * Waits for the outputs after a cursor. All clients at the same cursor share one request to the
 * fleet.
 */
function nextPage(fleet: FleetConnection, after: number): Promise<Outputs> {
  const open = reads.get(fleet) ?? new Map<number, Promise<Outputs>>();
  reads.set(fleet, open);
  if (!open.has(after)) {
    open.set(
      after,
      fleet.request({ op: 'read', after, wait: true }).finally(() => open.delete(after)),
    );
  }
  return open.get(after)!;
}
