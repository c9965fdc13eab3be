-- The sale of spacegrid bench scale on Tarantool. The first argument names one of the functions in `modes`, which
-- gets the others.
local clock = require('clock')
local fiber = require('fiber')
local netbox = require('net.box')

local PAGE = 10000 -- tuples that are written or read at once
local modes = {}

-- The client is the user guest, who may only sell, read and replicate.
local function create(items, initial)
    local stock = box.schema.space.create('stock')
    stock:create_index('item', {parts = {1, 'unsigned'}})
    local orders = box.schema.space.create('orders')
    orders:create_index('id', {parts = {1, 'string'}})
    box.schema.func.create('sell', {setuid = true})
    box.schema.user.grant('guest', 'execute', 'function', 'sell')
    box.schema.user.grant('guest', 'replication')
    for first = 0, items - 1, PAGE do
        box.begin()
        for item = first, math.min(first + PAGE, items) - 1 do
            stock:insert({item, initial})
        end
        box.commit()
    end
    box.snapshot() -- replicas join with the stock
end

-- serve runs the primary if the two addresses are the same, and otherwise a replica.
function modes.serve(addr, primary, items, initial, callers)
    local replica = addr ~= primary
    box.cfg({
        listen = addr,
        replication = replica and primary or nil,
        read_only = replica,
        wal_mode = 'fsync',
        memtx_memory = 4 * 2^30,
        -- The limits on requests in progress and on their bytes must not hold callers back.
        net_msg_max = math.max(768, 2 * tonumber(callers)),
        readahead = 2^20,
        log_level = 4,
    })
    if not replica then
        create(tonumber(items), tonumber(initial))
    end
    local stock, orders = box.space.stock, box.space.orders
    rawset(_G, 'sell', function(item, order)
        box.begin()
        stock:replace({item, stock:get(item)[2] - 1})
        orders:insert({order, item})
        box.commit()
    end)
    io.stderr:write('the sale is ready\n')
end

local function connect(addr)
    local conn = netbox.connect(addr)
    assert(conn:is_connected(), conn.error)
    return conn
end

-- sell offers a closed load, and then writes a log in the format of pgbench. Any failed sale is an error.
function modes.sell(addr, items, callers, seconds, seed, file)
    local conn = connect(addr)
    items = tonumber(items)
    math.randomseed(tonumber(seed))
    local starts, ends, sold = {}, {}, 0
    local stop = clock.realtime() + tonumber(seconds)
    local function buy(prefix)
        local n, now = 0, clock.realtime()
        while now < stop do
            n = n + 1
            conn:call('sell', {math.random(0, items - 1), prefix .. n})
            sold = sold + 1
            starts[sold], now = now, clock.realtime()
            ends[sold] = now
        end
    end
    local buyers = {}
    for i = 1, tonumber(callers) do
        buyers[i] = fiber.new(buy, i .. '-')
        buyers[i]:set_joinable(true)
    end
    for _, buyer in ipairs(buyers) do
        assert(buyer:join())
    end
    local log = assert(io.open(file, 'w'))
    for i = 1, sold do
        local second, fraction = math.modf(ends[i])
        assert(log:write(string.format('0 %d %d 0 %.0f %d\n', i, (ends[i] - starts[i]) * 1e6, second, fraction * 1e6)))
    end
    assert(log:close())
    os.exit(0)
end

local function each(space, visit)
    local page = space:select({}, {limit = PAGE})
    while #page > 0 do
        for _, tuple in ipairs(page) do
            visit(tuple)
        end
        page = space:select({page[#page][1]}, {iterator = 'GT', limit = PAGE})
    end
end

-- audit prints the stock and the orders.
function modes.audit(addr)
    local conn = connect(addr)
    each(conn.space.stock, function(s) io.write('stock ', s[1], ' ', s[2], '\n') end)
    each(conn.space.orders, function(o) io.write('order ', o[2], '\n') end)
    assert(io.flush())
    os.exit(0)
end

modes[arg[1]](unpack(arg, 2))
