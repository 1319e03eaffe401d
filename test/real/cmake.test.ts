import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { outcome, project } from '../features/runs/checks/changes.ts';

const hasCmake = spawnSync('sh', ['-c', 'command -v cmake && command -v cc']).status === 0;

const lists = (...tests: string[]) => `cmake_minimum_required(VERSION 3.16)
project(twice C)
option(TWICE_BUILD_TESTS "Build the tests" OFF)
add_library(twice twice.c)
if(TWICE_BUILD_TESTS)
  enable_testing()
  add_subdirectory(tests)
  ${tests.join('\n')}
endif()`;
const TESTS = `file(GLOB sources *.c)
foreach(source \${sources})
  get_filename_component(name \${source} NAME_WE)
  add_executable(\${name} \${source})
  target_link_libraries(\${name} twice)
  add_test(NAME \${name} COMMAND \${name})
endforeach()`;
const test = (n: number) => `int twice(int); int main(void) { return twice(${n}) != ${2 * n}; }\n`;
const code = (body: string) => ({ 'twice.c': `int twice(int n) { return ${body}; }\n` });

describe.skipIf(!hasCmake)('a CMake project (needs cmake and cc)', { timeout: 300_000 }, () => {
  it('is compared test by test with a failing baseline, and a new test verifies a fix', async () => {
    const { baseline, change } = await project({
      'CMakeLists.txt': lists(
        'add_test(NAME broken COMMAND sh -c "echo TAP version 13; echo not ok 1 - inner; exit 1")',
      ),
      Makefile: 'test:\n\ttrue\n',
      'tests/CMakeLists.txt': TESTS,
      'tests/positive.c': test(4),
      ...code('n < 0 ? 0 : n * 2'),
    });
    expect(baseline.verdicts).toMatchObject([
      { check: 'ctest', status: 'red', passed: 1, failed: 1 },
    ]);
    expect(baseline.unusable).toBeUndefined();
    expect(outcome(await change(code('n << 2')))).toEqual(['test-failed ctest: positive']);
    expect(outcome(await change(code('m'))).join()).toMatch(/twice\.c:1:\d+: error: /);
    expect(outcome(await change({ ...code('n * 2'), 'tests/negative.c': test(-1) }))).toEqual([
      'verified ctest: negative',
    ]);
  });
});
