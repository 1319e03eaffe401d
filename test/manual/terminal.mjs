// Preloaded into `skein` by guide.ts, so that it prints the text that a reader sees. Output that an
// example pipes or redirects stays JSON.
import { fstatSync } from 'node:fs';

if (String(fstatSync(1).ino) === process.env.GUIDE_STDOUT_INODE) {
  Object.assign(process.stdout, { isTTY: true, columns: 100, rows: 40, getColorDepth: () => 1 });
}
