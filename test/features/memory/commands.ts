/** Runs `skein memory` in this process and parses its JSON. */
import { skein } from '../../surfaces/cli/fake.ts';

export async function command(home, ...words) {
  const { code, out, err } = await skein(['memory', '--home', home, ...words], { tty: 'none' })
    .done;
  return { code, out, err, ...(out.startsWith('{\n') ? JSON.parse(out) : {}) };
}
