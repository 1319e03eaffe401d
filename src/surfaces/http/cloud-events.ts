/**
 * Reads CloudEvents 1.0 from an HTTP request. In *structured* mode the body is one event as JSON,
 * and in *batch* mode it is an array of events. In *binary* mode the attributes are `ce-` headers,
 * and the body is the event's data.
 */
import { isUtf8 } from 'node:buffer';
import type { Static } from 'typebox';
import { PAYLOAD_BYTES_MAX } from '../../core/kernel/index.ts';
import { Type } from '../../core/protocol/index.ts';
import { ApiError } from './errors.ts';
import { type Http, mediaType, parseBodyJson, readBody, validated } from './request.ts';

export const STRUCTURED = 'application/cloudevents+json';
export const BATCH = 'application/cloudevents-batch+json';

const Required = Type.String({ minLength: 1 });
const Optional = Type.Optional(Type.Union([Type.String(), Type.Null()]));
const Event = Type.Object({
  specversion: Type.Literal('1.0'),
  id: Required,
  source: Required,
  type: Required,
  datacontenttype: Optional,
  traceparent: Optional,
  tracestate: Optional,
  data: Type.Optional(Type.Unknown()),
  data_base64: Optional,
});
const Batch = Type.Array(Event, { maxItems: 1_000 });
export type CloudEvent = Static<typeof Event>;

/**
 * The events of a request. The `data` of each is its JSON value or its text, or `{}` if it has
 * none.
 */
export async function readCloudEvents(http: Http): Promise<readonly CloudEvent[]> {
  const type = mediaType(http.req.header('content-type'));
  const text = await readBody(http, PAYLOAD_BYTES_MAX);
  if (type === BATCH) {
    return (validated(Batch, parseBodyJson(text), 'the batch') as CloudEvent[]).map(withData);
  }
  if (type === STRUCTURED) {
    return [withData(validated(Event, parseBodyJson(text), 'the event') as CloudEvent)];
  }
  if (http.req.header('ce-specversion') === undefined) {
    throw new ApiError(
      415,
      'unsupported-media-type',
      `send the attributes as ce- headers, or use ${STRUCTURED} or ${BATCH}`,
    );
  }
  const attributes = Object.entries(http.req.header()).flatMap(([name, value]) =>
    name.startsWith('ce-') ? [[name.slice(3), percentDecoded(value)]] : [],
  );
  const event = validated(
    Event,
    Object.fromEntries(attributes),
    'the event in the ce- headers',
  ) as CloudEvent;
  return [{ ...event, data: parseEventData(text, type) }];
}

/** Fills in the event's `data`, decoding `data_base64` if that is what the sender used. */
function withData(event: CloudEvent): CloudEvent {
  const { data = {}, data_base64: encoded, datacontenttype } = event;
  if (typeof encoded !== 'string') return { ...event, data };
  const bytes = Buffer.from(encoded, 'base64');
  if (!isUtf8(bytes)) {
    throw new ApiError(
      415,
      'unsupported-media-type',
      `the data of the event ${event.id} is neither JSON nor text`,
    );
  }
  return {
    ...event,
    data: parseEventData(bytes.toString(), mediaType(datacontenttype ?? 'application/json')),
  };
}

function parseEventData(text: string, type: string): unknown {
  if (type.startsWith('text/')) return text;
  if (text === '') return {};
  if (/[/+]json$/.test(type)) return parseBodyJson(text);
  throw new ApiError(
    415,
    'unsupported-media-type',
    `a fleet takes JSON or text as an event's data, not "${type}"`,
  );
}

/**
 * Not every SDK percent-encodes its headers, so a value that cannot be decoded is kept as it is.
 */
function percentDecoded(value: string): string {
  try {
    return decodeURIComponent(value);
  } catch {
    return value;
  }
}
