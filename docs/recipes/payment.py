"""An idempotent payment: the money moves once, however often and through whichever node the payment is submitted."""

from concurrent.futures import ThreadPoolExecutor

from client import run, unique

PAY = """
local receipt = redis.call('GET', KEYS[1])
if receipt then return receipt end
receipt = 'declined'
if tonumber(redis.call('GET', KEYS[2]) or 0) >= tonumber(ARGV[1]) then
    redis.call('DECRBY', KEYS[2], ARGV[1])
    redis.call('INCRBY', KEYS[3], ARGV[1])
    receipt = 'paid'
end
redis.call('SET', KEYS[1], receipt)
return receipt"""


def pay(client, payment_id, payer, payee, cents):
    """Return "paid" or "declined". The stored receipt makes the script safe to repeat."""
    return client.call("EVAL", PAY, 3, f"receipt:{payment_id}", payer, payee, cents)


def main(client):
    ann, shop = unique("account"), unique("account")
    client.once("INCRBY", ann, 1000)
    payments = [unique("payment") for _ in range(5)]
    with ThreadPoolExecutor(4) as pool:  # Each payment is submitted twice, concurrently.
        receipts = list(pool.map(lambda payment: pay(client, payment, ann, shop, 300), sorted(payments * 2)))
    return {
        "receipts": sorted(receipts[::2]),
        "duplicates got the same receipt": receipts[::2] == receipts[1::2],
        "balances": client.call("MGET", ann, shop),
    }


if __name__ == "__main__":
    run(main)
