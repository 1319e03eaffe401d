/**
 * Sends tickets to the API at the given address until its input closes, and prints what became of
 * them. It retries no failure, and opens a connection for each request, so that the Service chooses
 * a pod each time.
 */
import { once } from 'node:events';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';

const [address, token, prefix] = process.argv.slice(2);
const LANES = 6;
const answered = [];
const failed = [];

async function send(id: string) {
  const headers = {
    host: 'desk.example.org',
    authorization: `Bearer ${token}`,
    'content-type': 'application/json',
    'idempotency-key': id,
  };
  const sent = request(`http://${address}/api/v1/fleets/desk/messages?wait=60`, {
    method: 'POST',
    headers,
    agent: false,
  });
  const [response] = await once(
    sent.end(JSON.stringify({ contract: 'ticket', data: { id } })),
    'response',
  );
  const body = await text(response);
  // The pod has stopped, and another one waits for the result.
  if (response.statusCode === 202) return send(id);
  if (JSON.parse(body).result !== `closed ${id}`) throw new Error(`${response.statusCode} ${body}`);
}

let count = 0;
async function lane() {
  do {
    const id = `${prefix}-${count++}`;
    await send(id).then(
      () => answered.push(id),
      (error) => failed.push(`${id}: ${error.message}`),
    );
  } while (!process.stdin.readableEnded);
}

process.stdin.resume();
await Promise.all(Array.from({ length: LANES }, lane));
console.log(JSON.stringify({ answered, failed }));
