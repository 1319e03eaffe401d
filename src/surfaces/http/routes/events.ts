/** The route that accepts CloudEvents as the inputs of a fleet. */
import { Type } from '../../../core/protocol/index.ts';
import { BATCH, readCloudEvents, STRUCTURED } from '../cloud-events.ts';
import { ApiError, toProblemDetails } from '../errors.ts';
import { FleetParams, sendMessage, TRACE } from '../fleet-requests.ts';
import { mediaType } from '../request.ts';
import { type Route, route } from '../route.ts';

export const EVENT_ROUTES: readonly Route[] = [
  route({
    id: 'sendCloudEvents',
    method: 'POST',
    path: '/fleets/:fleet/events',
    summary: 'Send CloudEvents in binary, structured or batch mode',
    role: 'operator',
    params: FleetParams,
    headers: Type.Object(TRACE),
    consumes: ['application/json', 'text/plain', STRUCTURED, BATCH],
    statuses: [202],
    response: Type.Object({
      ids: Type.Array(Type.String(), { description: 'The id of the message of each event' }),
    }),
    async handle({ context, person, params, headers, signal, http }) {
      const events = await readCloudEvents(http);
      const fleet = await context.fleet(params.fleet);
      const ids: string[] = [];
      const details: string[] = [];
      for (const [i, { id, source, type, data, traceparent, tracestate }] of events.entries()) {
        const trace =
          typeof traceparent === 'string'
            ? { traceparent, tracestate: tracestate ?? undefined }
            : headers;
        // CloudEvents are unique by source and id, so the two form the idempotency key.
        const key = `cloudevent/${JSON.stringify([source, id])}`;
        try {
          // Send the events one at a time, which keeps their order.
          ids.push(
            (
              await sendMessage(
                fleet,
                { contract: type, data, key, person: person.name, ...trace },
                signal,
              )
            ).id,
          );
        } catch (error) {
          const { status, detail } = toProblemDetails(error, () => {});
          // In a batch, a refused event does not stop the others. All refusals are reported
          // together at the end.
          if (status >= 500 || mediaType(http.req.header('content-type')) !== BATCH) throw error;
          details.push(`/${i} ${detail}`);
        }
      }
      if (details.length === 0) return { ids };
      throw new ApiError(
        422,
        'events-refused',
        `${details.length} of ${events.length} events were refused; the others were accepted`,
        { details },
      );
    },
  }),
];
