/** A stand-in for the model hub on loopback. Like the hub, it sends an ETag and serves ranges. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { crc32 } from 'node:zlib';
import { onTestFinished } from 'vitest';

/**
 * `read` returns the bytes at a path, or throws. Set `stallAfter` to make the next response stop
 * after that many bytes. `offsets` has the start of each range that was served.
 */
export async function modelHub(read) {
  const state = { stallAfter: null, offsets: [], hasRanges: true };
  const server = createServer((request, response) => {
    let file;
    try {
      file = read(request.url);
    } catch {
      return void response.writeHead(404).end();
    }
    const start = state.hasRanges
      ? Number(/^bytes=(\d+)-$/.exec(request.headers.range ?? '')?.[1] ?? 0)
      : 0;
    if (start > 0) state.offsets.push(start);
    response.writeHead(start > 0 ? 206 : 200, {
      etag: `"${crc32(file)}"`,
      'content-length': file.length - start,
      ...(start > 0 ? { 'content-range': `bytes ${start}-${file.length - 1}/${file.length}` } : {}),
    });
    if (state.stallAfter === null) response.end(file.subarray(start));
    else response.write(file.subarray(start, start + state.stallAfter));
    state.stallAfter = null;
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const disconnect = () => server.closeAllConnections();
  onTestFinished(() => new Promise((resolve) => server.close(resolve).closeAllConnections()));
  return Object.assign(state, { url: `http://127.0.0.1:${server.address().port}`, disconnect });
}
