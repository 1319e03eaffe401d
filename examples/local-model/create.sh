#!/bin/sh
# sh create.sh DIRECTORY: creates a repository with ten one-line bugs, a failing test for each, and the task list.
set -eu
mkdir "${1:?name a new directory}"
cd "$1"
mkdir src test
echo '{ "type": "module", "scripts": { "test": "node --test" } }' > package.json

# bug NAME PARAMETERS WRONG_RESULT TEST_ARGUMENTS EXPECTED TASK
bug() {
  cat > "src/$1.js" <<EOF
export function $1($2) {
  return $3;
}
EOF
  cat > "test/$1.test.js" <<EOF
import assert from 'node:assert/strict';
import test from 'node:test';
import { $1 } from '../src/$1.js';

test('$1', () => assert.equal($1($4), $5));
EOF
  echo "- [ ] Fix src/$1.js: $6 (id: $1, checks: node --test test/$1.test.js)" >> tasks.md
}

bug add 'a, b' 'a - b' '2, 3' 5 'it subtracts, but must add'
bug greet name "'Helo, ' + name" "'world'" "'Hello, world'" 'the word Hello is misspelt'
bug larger 'a, b' 'Math.min(a, b)' '2, 3' 3 'it must return the larger number'
bug adult age 'age > 18' 18 true 'an age of exactly 18 must count too'
bug shout text 'text.toLowerCase()' "'Hi'" "'HI'" 'it must return upper case'
bug seconds minutes 'minutes * 100' 2 120 'a minute has 60 seconds'
bug last items 'items[items.length]' '[1, 2, 3]' 3 'it returns undefined instead of the last item'
bug even n 'n % 2 === 1' 4 true 'it must return true for even numbers'
bug csv fields "fields.join(';')" "['a', 'b']" "'a,b'" 'the separator must be a comma'
bug mean 'a, b' 'a + b / 2' '2, 4' 3 'it must divide the whole sum by 2'

git init -q -b main
git add .
git -c user.name=Example -c user.email=example@example.com commit -q -m 'Add ten functions with bugs'
