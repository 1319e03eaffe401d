import { PassThrough } from 'node:stream';
import { expect, it, vi } from 'vitest';
import { processSurface } from './process.ts';

it.each([
  { code: 'EPIPE', isTTY: false, isFatal: false },
  { code: 'EIO', isTTY: true, isFatal: false },
  { code: 'EIO', isTTY: false, isFatal: true },
  { code: 'ENOSPC', isTTY: false, isFatal: true },
])(
  'outlives a closed pipe or terminal, and no other output error: %j',
  ({ code, isTTY, isFatal }) => {
    const stream = Object.assign(new PassThrough(), { isTTY, getColorDepth: () => 1 });
    const streams = ['stdout', 'stderr'].map((name) =>
      vi.spyOn(process, name, 'get').mockReturnValue(stream),
    );
    processSurface();
    for (const spy of streams) spy.mockRestore();

    const fail = () => stream.emit('error', Object.assign(new Error(code), { code }));
    if (isFatal) expect(fail).toThrow(code);
    else expect(fail).not.toThrow();
  },
);
