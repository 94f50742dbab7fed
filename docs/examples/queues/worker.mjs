// A worker for a Millrace queue. It needs Node 18 or later, and only the standard library.
//
// Put this file beside your application, and give it a handler:
//
//   import { Worker } from './worker.mjs'
//   await new Worker(['https://10.0.0.1:9644', 'https://10.0.0.2:9644'], 'jobs', 'USER:PASSWORD').run(handle)
//
// Or replace handle() at the end of this file, and run it:
//
//   node worker.mjs http://127.0.0.1:9644 jobs
//   NODE_EXTRA_CA_CERTS=ca.pem WORKER_LOGIN=USER:PASSWORD node worker.mjs https://10.0.0.1:9644,https://10.0.0.2:9644 jobs
//
// A thread extends the job's lock while the handler runs, even if the handler blocks the event loop. So the handler needs its
// own timeouts. The thread loads this file again, so keep the file out of bundles, and add no other work to its top level.
import { once } from 'node:events'
import { existsSync, realpathSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { inspect, types } from 'node:util'
import { Worker as Thread, isMainThread, parentPort, workerData } from 'node:worker_threads'

const POLL_SECONDS = 5 // also how long an idle worker takes to stop
const RECEIVE_TIMEOUT_MS = (POLL_SECONDS + 15) * 1000
const MAX_EXTEND_INTERVAL_MS = 10_000
const STOP_MS = 15_000 // how long a stopping worker tries to acknowledge its last job
const MAX_REASON_LENGTH = 300
const BAD_REQUEST = 400, JOB_TOO_LARGE = 422, TOO_MANY_REQUESTS = 429
const STOP_SIGNALS = ['SIGTERM', 'SIGINT']

/** A handler throws Reject to make the job a dead letter at once. After any other error, the job is retried. */
export class Reject extends Error {
  name = 'Reject'
}

/** The cluster has refused a request, and a retry would not help. */
export class Refused extends Error {
  name = 'Refused'

  constructor(status, body) {
    super(`status ${status}: ${body}`)
    this.status = status
  }
}

/** Does the jobs of one queue, one at a time. For more, run several Workers. */
export class Worker {
  #cluster
  #stopping = false

  /** nodes is an array of the URLs of the nodes' HTTP ports. login is 'USER:PASSWORD', and may be left out. */
  constructor(nodes, queue, login) {
    if (!Array.isArray(nodes) || nodes.length === 0 || !nodes.every((node) => /^https?:\/\//.test(node))) {
      throw new TypeError('nodes must be an array of URLs, such as http://127.0.0.1:9644')
    }
    if (login && !nodes.every((node) => node.startsWith('https://'))) {
      throw new TypeError('a login needs https, or others could read the password')
    }
    this.#cluster = {
      queueURLs: nodes.map((node) => `${node.replace(/\/$/, '')}/v1/queues/${encodeURIComponent(queue)}`),
      headers: login ? { Authorization: `Basic ${Buffer.from(login).toString('base64')}` } : {},
      current: new Int32Array(new SharedArrayBuffer(4)), // an index into queueURLs, which both threads use
    }
  }

  /**
   * Awaits handler(job) for each job until stop() is called. SIGTERM and SIGINT call stop().
   * A job can come twice, so it must be safe to repeat. Throws Refused if the login is wrong or the queue is missing.
   */
  async run(handler) {
    const removeListeners = () => STOP_SIGNALS.forEach((name) => process.off(name, onSignal))
    const onSignal = () => {
      removeListeners() // a second signal ends the process at once
      this.stop()
    }
    STOP_SIGNALS.forEach((name) => process.on(name, onSignal))
    const extender = new Thread(new URL(import.meta.url), { workerData: { millraceCluster: this.#cluster } })
    try {
      await once(extender, 'message')
      while (!this.#stopping) await this.#workOnce(handler, extender)
    } finally {
      await extender.terminate()
      removeListeners()
    }
  }

  /** Makes run() return when the current job is finished and acknowledged. */
  stop() {
    this.#stopping = true
  }

  async #workOnce(handler, extender) {
    let response
    try {
      // A stop does not interrupt this request. Its response may already have a job, which would then stay locked.
      response = await call(this.#cluster, 'receive', { wait: POLL_SECONDS }, RECEIVE_TIMEOUT_MS, () => this.#stopping)
    } catch (refusal) {
      if (refusal.status !== JOB_TOO_LARGE) throw refusal
      console.warn(`skipped a job: ${refusal.message}`)
    }
    for (const job of response?.body.jobs ?? []) {
      const name = `job ${job.partition}:${job.offset} (attempt ${job.attempt})`
      const lock = { name, receipt: job.receipt, ...lockTimes(job.locked_until, response.date) }
      extender.postMessage(lock)
      const [operation, details] = await attempt(handler, job, name)
      extender.postMessage(null)
      await acknowledge(this.#cluster, lock, operation, details, () => this.#stopping)
    }
  }
}

/** Calls the handler, and returns the operation that acknowledges the job, with its parameters. */
async function attempt(handler, job, name) {
  try {
    const result = await handler(job)
    if (types.isGeneratorObject(result)) throw new TypeError('the handler is a generator, so its code has not run; remove its *')
    return ['accept', {}]
  } catch (error) {
    console.error(`${name} failed:`, error)
    const reason = (error instanceof Error ? String(error) : inspect(error)).slice(0, MAX_REASON_LENGTH)
    return [error instanceof Reject ? 'reject' : 'release', { reason }]
  }
}

/** Sends accept, release or reject, and retries until the lock must have expired, or for STOP_MS if the worker is stopping. */
async function acknowledge(cluster, lock, operation, details, isStopping) {
  const began = performance.now()
  const giveUp = () => performance.now() - began > (isStopping() ? Math.min(lock.durationMs, STOP_MS) : lock.durationMs)
  try {
    const response = await call(cluster, operation, { receipt: lock.receipt, ...details }, lock.timeoutMs, giveUp)
    if (!response) console.warn(`${lock.name} may run again: no node has answered ${operation}`)
  } catch (refusal) {
    // Millrace 1.1 takes no reason.
    if (refusal.status === BAD_REQUEST && details.reason) return acknowledge(cluster, lock, operation, {}, isStopping)
    console.warn(`${lock.name} may run again: ${refusal.message}`)
  }
}

/** Both arguments are times of the node, so this machine's clock may be wrong. The date is rounded down to a second. */
function lockTimes(lockedUntil, date) {
  const durationMs = Math.max(lockedUntil - date - 1000, 1000)
  const intervalMs = Math.min(durationMs / 3, MAX_EXTEND_INTERVAL_MS)
  const timeoutMs = Math.ceil(Math.max(intervalMs / 2, 1000)) // leaves time to try other nodes if one hangs
  return { durationMs, intervalMs, timeoutMs }
}

/** The thread's main function. A message is the lock to extend from now on, or null. */
function runExtender(cluster) {
  let current
  parentPort.on('message', (lock) => {
    current?.abort()
    current = new AbortController()
    if (lock) extend(cluster, lock, current.signal)
  })
  parentPort.postMessage('ready')
}

async function extend(cluster, lock, signal) {
  try {
    while (!signal.aborted) {
      await sleep(lock.intervalMs, null, { signal })
      const response = await call(cluster, 'extend', { receipt: lock.receipt }, lock.timeoutMs, () => signal.aborted)
      if (response) Object.assign(lock, lockTimes(response.body.results[0].locked_until, response.date))
    }
  } catch (error) {
    if (!signal.aborted) console.warn(`${lock.name} has lost its lock, and may run again: ${error.message}`)
  }
}

/** Tries the nodes in turn while they fail or are busy. Returns null if giveUp() is true after a failure. */
async function call({ queueURLs, headers, current }, operation, parameters, timeoutMs, giveUp) {
  for (;;) {
    const index = Atomics.load(current, 0)
    let failure, pauseMs = 1000
    try {
      const url = `${queueURLs[index]}/${operation}?${new URLSearchParams(parameters)}`
      const response = await fetch(url, { method: 'POST', headers, redirect: 'manual', signal: AbortSignal.timeout(timeoutMs) })
      const body = (await response.text()).trim()
      if (response.status === 200) return { body: JSON.parse(body), date: Date.parse(response.headers.get('Date')) || Date.now() }
      if (response.status < 500 && response.status !== TOO_MANY_REQUESTS) throw new Refused(response.status, body)
      failure = `status ${response.status}: ${body}`
      pauseMs = response.headers.get('Retry-After') * 1000 || pauseMs
    } catch (error) {
      if (error instanceof Refused) throw error
      failure = error.cause ?? error
    }
    console.warn(`${operation} failed at ${queueURLs[index]}: ${failure}`)
    Atomics.compareExchange(current, 0, index, (index + 1) % queueURLs.length)
    if (!giveUp()) await sleep(Math.min(pauseMs, timeoutMs / 4))
    if (giveUp()) return null
  }
}

/** Does one job. An error fails the attempt. */
async function handle(job) {
  console.log(job.value ?? job.value_base64) // a binary job has only value_base64
}

async function main([nodes, queue]) {
  try {
    if (!queue) throw new Error('usage: node worker.mjs URL[,URL...] QUEUE')
    await new Worker(nodes.split(','), queue, process.env.WORKER_LOGIN).run(handle)
  } catch (error) {
    console.error(error.message)
    process.exitCode = 1
  }
}

const [, program, ...args] = process.argv
if (workerData?.millraceCluster) {
  runExtender(workerData.millraceCluster)
} else if (isMainThread && existsSync(program) && realpathSync(program) === fileURLToPath(import.meta.url)) {
  main(args)
}
