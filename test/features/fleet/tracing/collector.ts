// An OTLP/HTTP receiver on loopback. It decodes the fields of opentelemetry-proto's trace.proto
// that the tests look at.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';

/** `status` is that of its answers; null never answers. It closes when the test ends. */
export async function startCollector({ status = 200 } = {}) {
  const [spans, requests] = [[], []];
  const url = await serve(async (request, response) => {
    spans.push(...decodeSpans(await buffer(request)));
    requests.push({ url: request.url, headers: request.headers });
    if (status !== null) response.writeHead(status).end();
  });
  return { spans, requests, url };
}

/** The URL of a server that closes when the test ends. */
export async function serve(listener) {
  const server = createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

/**
 * One sorted line for each span: the names of its ancestors and its own. A parent that is not among
 * the spans is its id.
 */
export function pathsOf(spans) {
  const byId = new Map(spans.map((span) => [span.id, span]));
  const pathOf = ({ name, parent }) =>
    parent === undefined
      ? name
      : `${byId.has(parent) ? pathOf(byId.get(parent)) : parent} > ${name}`;
  return spans.map(pathOf).toSorted();
}

function decodeSpans(body) {
  return (fieldsOf(body)[1] ?? []).map(fieldsOf).flatMap((group) => {
    const resource = attributesOf(fieldsOf(group[1][0])[1]);
    return group[2].flatMap((scope) =>
      fieldsOf(scope)[2]
        .map(fieldsOf)
        .map((span) => {
          const status = fieldsOf(span[15]?.[0] ?? Buffer.alloc(0));
          return {
            trace: span[1][0].toString('hex'),
            id: span[2][0].toString('hex'),
            state: span[3]?.[0].toString(),
            parent: span[4]?.[0].toString('hex'),
            name: span[5][0].toString(),
            attributes: attributesOf(span[9]),
            error: status[3]?.[0] === 2 ? (status[2]?.[0].toString() ?? '') : null,
            resource,
          };
        }),
    );
  });
}

function attributesOf(pairs = []) {
  const valueOf = (any) =>
    any[1]?.[0].toString() ?? any[3]?.[0] ?? any[4]?.[0].readDoubleLE() ?? any[2]?.[0] === 1;
  return Object.fromEntries(
    pairs.map(fieldsOf).map((pair) => [pair[1][0].toString(), valueOf(fieldsOf(pair[2][0]))]),
  );
}

/** The values of a protobuf message by field number: numbers for varints, else bytes. */
function fieldsOf(bytes) {
  const fields = {};
  let at = 0;
  const varint = () => (bytes[at] < 128 ? bytes[at++] : bytes[at++] - 128 + 128 * varint());
  const take = (length) => bytes.subarray(at, (at += length));
  while (at < bytes.length) {
    const tag = varint();
    (fields[tag >> 3] ??= []).push(
      tag % 8 === 0 ? varint() : take(tag % 8 === 2 ? varint() : tag % 8 === 1 ? 8 : 4),
    );
  }
  return fields;
}
