// Helpers for the npm client tests: assertions, and requests to the parent test to kill a node.
import readline from "node:readline";

const lines = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]();

export function equal(got, expected, words) {
  const [a, b] = [JSON.stringify(got), JSON.stringify(expected)];
  if (a !== b) {
    throw new Error(`${words}: expected ${b.slice(0, 300)}, got ${String(a).slice(0, 300)}`);
  }
}

export function check(condition, words) {
  if (!condition) {
    throw new Error(words);
  }
}

// Ask for `kill N`, `start N`, ... and wait until it is done.
export async function ask(words) {
  console.log(`ASK ${words}`);
  const { value } = await lines.next();
  equal(value, "done", `answer to ${words}`);
}

// Retry `call` until it succeeds. Throw its last error after `seconds`.
export async function until(seconds, call) {
  const deadline = Date.now() + seconds * 1000;
  for (;;) {
    try {
      return await call();
    } catch (problem) {
      if (Date.now() > deadline) {
        throw problem;
      }
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}

// For node-redis: resend a command after a lost connection, as ioredis does automatically. The
// command may run twice, so it must be idempotent. See docs/clients/libraries.md.
export async function again(command) {
  for (let times = 3; ; times--) {
    try {
      return await command();
    } catch (problem) {
      if (times === 0 || !/Socket closed|ECONN|EPIPE|Disconnects client/.test(problem.message)) {
        throw problem;
      }
    }
  }
}

// Reject after `ms`, as a timeout for a promise that may hang.
export function late(ms) {
  return new Promise((_, reject) => setTimeout(() => reject(new Error(`no answer in ${ms} ms`)), ms));
}

export function range(count) {
  return Array.from({ length: count }, (_, i) => i);
}

export async function run(claims) {
  for (const claim of claims) {
    const begin = Date.now();
    await claim();
    console.log(`ok ${claim.name} (${((Date.now() - begin) / 1000).toFixed(1)} s)`);
  }
  process.exit(0);
}

process.on("unhandledRejection", (problem) => {
  console.log(`FAILED: ${problem.stack ?? problem}`);
  process.exit(1);
});

// Standalone-mode and cluster-mode ports: node client.mjs 7001,7002,7003 7101,7102,7103
export const [plainPorts, clusterPorts] = process.argv.slice(2).map((list) => list.split(",").map(Number));
