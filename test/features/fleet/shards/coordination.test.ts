import { join } from 'node:path';
import { describe, onTestFinished } from 'vitest';
import { fleet } from '../../../../src/entry/index.ts';
import { main } from '../../../../src/surfaces/cli/main.ts';
import { processSurface } from '../../../../src/surfaces/cli/process.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { testShardCoordination } from './coordination.ts';

describe('the shards of an embedded fleet', { timeout: 30_000 }, () => {
  testShardCoordination(async (options) => {
    const cwd = temporaryDirectory('shards');
    const home = join(cwd, '.skein');
    const open = () => fleet({ name: 'ops', ...options }).open({ home });
    let app = await open();
    onTestFinished(() => app.close());

    const skein = async (...args) => {
      let output = '';
      const stream = {
        write: (text) => (output += text),
        isTTY: true,
        columns: 200,
        rows: 24,
        colors: 1,
      };
      await main([...args, '--home', home], {
        ...processSurface(),
        cwd,
        env: {},
        stdout: stream,
        stderr: stream,
      });
      return output;
    };
    const restart = async () => {
      await app.close();
      return (app = await open());
    };
    return { app, skein, restart };
  });
});
