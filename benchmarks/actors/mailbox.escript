#!/usr/bin/env escript
%%! +S 1 +sbwt none
%% The gen_server that mailbox.py compares with. It prints the processor's microseconds for a cast and a call.
-module(mailbox).
-mode(compile).
-export([main/1, init/1, handle_call/3, handle_cast/2]).

init(Seen) -> {ok, Seen}.
handle_cast(Seen, Seen) -> {noreply, Seen + 1}.
handle_call(Seen, _From, Seen) -> {reply, Seen, Seen + 1}.

main(Arguments) ->
    [Count, Burst] = [list_to_integer(Each) || Each <- Arguments],
    io:format("~f ~f~n", [measure(Count, Burst), measure(Count, 1)]).

measure(Count, Burst) ->
    {ok, Server} = gen_server:start_link(?MODULE, 0, []),
    statistics(runtime),
    send(Server, 0, Count, Burst),
    {_, Milliseconds} = statistics(runtime),
    Milliseconds * 1000 / Count.

send(_Server, Count, Count, _Burst) -> ok;
send(Server, Number, Count, Burst) ->
    case (Number + 1) rem Burst of
        0 -> Number = gen_server:call(Server, Number, 60000);
        _ -> gen_server:cast(Server, Number)
    end,
    send(Server, Number + 1, Count, Burst).
